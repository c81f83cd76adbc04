/** Generates shell completion scripts from the command table. */
import { type CommandSpec, flagsOf, nameOf, type Run } from "../commandSpec.ts";
import { UsageError } from "../errors.ts";
import { nodeFlags } from "../node/flags.ts";

/** Pairs each command path with its completions. The longest paths come first. */
function rules(path: string, spec: Partial<CommandSpec>): [path: string, words: string][] {
  const { subcommands = [] } = spec;
  const options = Object.keys(flagsOf(spec, nodeFlags));
  const words = [...subcommands.map(nameOf), ...options.map((name) => `--${name}`), "--help"];
  return [
    ...subcommands.flatMap((child) => rules(`${path}${nameOf(child)} `, child)),
    [path, words.join(" ")],
  ];
}

/** Takes the table as an argument, because the table loads this module. */
export function completionOf(commandTable: readonly CommandSpec[]): { runCompletion: Run } {
  return {
    runCompletion: async ([shell]) => void process.stdout.write(completionScript(commandTable, shell)),
  };
}

export function completionScript(commandTable: readonly CommandSpec[], shell: string | undefined): string {
  const all = rules("", { subcommands: commandTable });
  const cases = all.map(([path, words]) => `    "${path}"*) choices="${words}" ;;`).join("\n");
  const choose = (typed: string): string =>
    `_quorate() {\n  local choices\n  case "${typed} " in\n${cases}\n  esac`;
  if (shell === "bash") {
    return `${choose(`\${COMP_WORDS[*]:1:COMP_CWORD-1}`)}
  COMPREPLY=($(compgen -W "$choices" -- "\${COMP_WORDS[COMP_CWORD]}"))
}
complete -o default -F _quorate quorate\n`;
  }
  if (shell === "zsh") {
    return `${choose(`\${words[2,CURRENT-1]}`)}
  compadd -- \${=choices} || _files
}
compdef _quorate quorate\n`;
  }
  if (shell === "fish") {
    return `function __quorate
  set -l typed (commandline -opc)
  set -e typed[1]
  switch "$typed "
${all.map(([path, words]) => `    case "${path}*"; printf '%s\\n' ${words}`).join("\n")}
  end
end
complete -c quorate -a '(__quorate)'\n`;
  }
  throw new UsageError(`Unknown shell "${shell}". Use bash, zsh or fish.`);
}
