import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { cpSync, existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { missingRequirement, runtimes } from "../harness/real/requirements.ts";
import { within } from "../harness/real/waiting.ts";
import { emptyProject, run } from "../packaging/project.ts";
import { root } from "../tidy/repoFiles.ts";
import { baseImage, PodmanHost } from "./podmanHost.ts";

const programs = ["kubernetes", "coredns", "containerd/usr"].map((name) => `${runtimes}/${name}/bin`);
const path = [`${root}/node_modules/.bin`, ...programs, process.env.PATH].join(":");
const nodeOfImage = `${runtimes}/node${baseImage.major}/bin/node`;

function copyDeployFiles(directory: string): void {
  for (const folder of ["deploy", "examples/service"]) {
    cpSync(`${root}/${folder}`, `${directory}/${folder}`, { recursive: true });
  }
}

/** Returns the reason to skip a test, or undefined if this machine can run the cluster. */
export function missingForKubernetes(): string | undefined {
  const commands = ["buildah", "curl", "debootstrap", "etcd", "ip", "nsenter", "openssl", "podman"];
  const missing = [...programs, nodeOfImage].find((one) => !existsSync(one));
  return (
    missingRequirement(commands, true) ??
    (existsSync("/sys/fs/cgroup/freezer/tasks") ? undefined : "needs cgroup v1 to confine the kubelet") ??
    (missing && `needs ${missing}, which .ci/install installs`)
  );
}

/** Writes the images `quorate:1`, `quorate:2`, `notes:1` and `pause:1` to the folder `images`. */
async function buildImages(images: string): Promise<void> {
  const host = await PodmanHost.create();
  try {
    copyDeployFiles(host.directory);
    writeFileSync(`${host.directory}/pause`, `FROM ${baseImage.name}\nUSER 65535\nCMD ["sleep", "infinity"]`);
    await host.prepareBuilds(() => nodeOfImage);
    const builds = {
      "deploy/Dockerfile": ["quorate:1", "quorate:2"],
      "examples/service/Dockerfile": ["notes:1"],
      pause: ["pause:1"],
    };
    const qualified = (tag: string): string => `docker.io/library/${tag}`;
    for (const [file, tags] of Object.entries(builds)) await host.build(file, tags.map(qualified));
    const names = Object.values(builds).flat().map(qualified).join(" ");
    mkdirSync(images);
    await host.run(`podman save --multi-image-archive --output ${images}/all.tar ${names}`);
  } finally {
    await host.close();
  }
}

/** The single-node Kubernetes of `kubernetes.sh`. It ends with the test process, even after SIGKILL. */
export class KubernetesHost {
  /** The working directory of every command. It has a copy of `deploy` and of `examples/service`. */
  readonly directory: string = emptyProject();
  readonly #state: string;
  readonly #holder: ChildProcess;
  readonly #closed: Promise<unknown[]>;

  private constructor(state: string) {
    copyDeployFiles(this.directory);
    this.#state = state;
    this.#holder = spawn(`${root}/test/deploy/kubernetes.sh`, {
      cwd: state,
      env: { PATH: path, CNI_PATH: `${runtimes}/containerd/usr/lib/cni` },
      stdio: ["pipe", "pipe", "inherit"],
      // A signal to the test's process group would end the script before it has removed its cgroups.
      detached: true,
    });
    this.#closed = once(this.#holder, "close");
  }

  static async create(): Promise<KubernetesHost> {
    const state = emptyProject();
    await buildImages(`${state}/images`);
    const host = new KubernetesHost(state);
    try {
      const line = Promise.race([once(host.#holder.stdout!, "data"), host.#closed]);
      const [result] = await within("Kubernetes to start", line, 300_000);
      if (String(result) !== "ready\n") throw new Error(`Kubernetes did not start: ${result}`);
      return host;
    } catch (error) {
      await host.close();
      throw error;
    }
  }

  /** Wraps a command line to run in the namespaces, where it can resolve and reach the pods. */
  wrap(commandLine: readonly string[]): [string, ...string[]] {
    const namespaces = `/proc/${readFileSync(`${this.#state}/unshare.pid`, "utf8").trim()}/ns`;
    return [
      "nsenter",
      `--mount=${namespaces}/mnt`,
      `--net=${namespaces}/net`,
      `--pid=${namespaces}/pid_for_children`,
      "env",
      `--chdir=${this.directory}`,
      `HOME=${this.#state}`,
      `KUBECONFIG=${this.#state}/kubeconfig`,
      `PATH=${path}`,
      "no_proxy=*",
      "NO_PROXY=*",
      ...commandLine,
    ];
  }

  /** Runs shell commands and returns their output. Rejects at the first one that fails. */
  async run(lines: string): Promise<string> {
    const [command, ...args] = this.wrap(["bash", "--norc", "-euo", "pipefail", "-c", lines]);
    return (await run(command, args, this.directory)).trim();
  }

  async close(): Promise<void> {
    this.#holder.stdin!.end();
    const [code] = await within("Kubernetes to end", this.#closed, 60_000);
    if (code !== 0) throw new Error(`kubernetes.sh exited with ${code}, and may have left cgroups behind.`);
  }
}
