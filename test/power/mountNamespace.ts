import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { text } from "node:stream/consumers";
import { within } from "../harness/real/waiting.ts";

/** The shell's input ends when the test process does, even after SIGKILL. Loop devices go with their mounts. */
const holderScript = `mount -t tmpfs tmpfs "$0" && echo ready && read line; umount --lazy "$0"; rmdir "$0"`;

/**
 * A private mount namespace, in which an empty directory is covered by a tmpfs. Neither the directory nor a mount below
 * it outlives the test process.
 */
export class MountNamespace implements AsyncDisposable {
  readonly directory: string;
  readonly #holder: ChildProcess;
  readonly #closed: Promise<unknown>;

  private constructor(directory: string) {
    this.directory = directory;
    // The shell is detached, so that a signal to the test's process group does not prevent the cleanup.
    this.#holder = spawn("unshare", ["--mount", "sh", "-c", holderScript, directory], {
      stdio: ["pipe", "pipe", "inherit"],
      detached: true,
    });
    this.#closed = once(this.#holder, "close");
  }

  static async create(directory: string): Promise<MountNamespace> {
    const namespace = new MountNamespace(directory);
    await within("a mount namespace", once(namespace.#holder.stdout!, "data"));
    return namespace;
  }

  /** The path at which the test process finds the tmpfs. */
  get directoryFromOutside(): string {
    return `/proc/${this.#holder.pid}/root${this.directory}`;
  }

  /** Wraps a command line to run in the namespace, with its temporary files in the tmpfs. */
  wrap(commandLine: readonly string[]): readonly string[] {
    return [
      "nsenter",
      "--mount",
      `--target=${this.#holder.pid}`,
      "env",
      `TMPDIR=${this.directory}`,
      ...commandLine,
    ];
  }

  /** Runs a command with `inherited` as its descriptor 3, and returns its output. Rejects if it fails. */
  async run(commandLine: readonly string[], inherited: number | "ignore" = "ignore"): Promise<string> {
    const [command, ...args] = this.wrap(commandLine);
    const child = spawn(command!, args, { stdio: ["ignore", "pipe", "pipe", inherited] });
    const ended = Promise.all([text(child.stdout!), text(child.stderr!), once(child, "close")]);
    const [stdout, stderr, [code]] = await within(commandLine.join(" "), ended, 60_000);
    if (code !== 0) throw new Error(`${commandLine.join(" ")} exited with ${code}: ${stdout}${stderr}`);
    return stdout;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#holder.stdin!.end();
    await within("the mount namespace to end", this.#closed);
  }
}
