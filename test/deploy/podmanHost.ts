import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { cpSync, existsSync, readFileSync, writeFileSync } from "node:fs";
import { basename, dirname } from "node:path";
import { until, within } from "../harness/real/waiting.ts";
import { emptyProject, run, tarball } from "../packaging/project.ts";
import { root } from "../tidy/repoFiles.ts";

const [, name = "", major = ""] =
  /^FROM (node:(\d+).*)/m.exec(readFileSync(`${root}/deploy/Dockerfile`, "utf8")) ?? [];
/** The image that `deploy/Dockerfile` starts from, and its major version of Node.js. */
export const baseImage: { readonly name: string; readonly major: string } = { name, major };

/**
 * The first process of the namespaces. Its input ends when the test process does, even after SIGKILL. The
 * kernel then ends every container, and discards the mounts, the images and the firewall rules.
 */
const holderScript = `
mount --mkdir -t tmpfs tmpfs scratch
mkdir scratch/run
# The resolver's configuration may be a link into /run.
cp --parents "$(realpath /etc/resolv.conf)" scratch
mount --bind scratch/run /run
for folder in /dev/shm /var/lib/containers; do mount --mkdir -t tmpfs tmpfs $folder; done
# crun refuses hybrid cgroups.
if [ -d /sys/fs/cgroup/unified ]; then mount --bind -o ro /sys/fs/cgroup/unified /sys/fs/cgroup; fi
ip link set lo up
# Docker Compose uses this API, whose errors it reports. The log only says that there is no systemd.
CONTAINERS_CONF=$PWD/containers.conf podman system service --time=0 unix:///run/podman.sock 2>/dev/null &
echo ready
read line`;

const containersConf = `
[containers]
cgroups = "disabled"
log_driver = "k8s-file"
[engine]
cgroup_manager = "cgroupfs"
events_logger = "file"
runtime = "crun"
[network]
network_backend = "netavark"
network_config_dir = "/run/networks"`;

/** Debian with the Node.js and npm that are installed under `$2`, as the image `$1`. */
const standInScript = `
debootstrap --variant=minbase bookworm scratch/base
mkdir scratch/base/usr/local/lib/node_modules
cp --archive "$2"/bin/node "$2"/bin/npm scratch/base/usr/local/bin
cp --archive "$2"/lib/node_modules/npm scratch/base/usr/local/lib/node_modules
find "$2"/lib -maxdepth 1 -name '*.so*' -exec cp --archive --target-directory scratch/base/usr/local/lib {} +
# Node.js would look for the configuration of OpenSSL in the folder that it was copied from.
tar --create --directory scratch/base . | podman import --change 'ENV OPENSSL_CONF=/dev/null' - "$1"`;

/** Podman in its own mount, network and process namespaces, so that it changes nothing on the machine. */
export class PodmanHost {
  /** The working directory of every command. */
  readonly directory: string = emptyProject();
  readonly #holder: ChildProcess;
  readonly #closed: Promise<unknown>;

  private constructor() {
    writeFileSync(`${this.directory}/containers.conf`, containersConf);
    const namespaces = ["--mount", "--net", "--pid", "--fork", "--kill-child", "--mount-proc"];
    this.#holder = spawn("unshare", [...namespaces, "bash", "-ec", holderScript], {
      cwd: this.directory,
      stdio: ["pipe", "pipe", "inherit"],
    });
    this.#closed = once(this.#holder, "close");
  }

  static async create(): Promise<PodmanHost> {
    const host = new PodmanHost();
    await within("the namespaces", once(host.#holder.stdout!, "data"));
    await until("Podman serves its API", () => host.run("test -S /run/podman.sock"));
    return host;
  }

  /** Wraps a command line to run in the namespaces. Only an `online` one reaches the machine's network. */
  wrap(commandLine: readonly string[], network: "own" | "online" = "own"): [string, ...string[]] {
    const namespaces = `/proc/${this.#holder.pid}/ns`;
    return [
      "nsenter",
      `--mount=${namespaces}/mnt`,
      `--pid=${namespaces}/pid_for_children`,
      ...(network === "own" ? [`--net=${namespaces}/net`] : []),
      "env",
      `--chdir=${this.directory}`,
      `CONTAINERS_CONF=${this.directory}/containers.conf`,
      "DOCKER_HOST=unix:///run/podman.sock",
      ...commandLine,
    ];
  }

  /** Runs a shell command and returns its output. Rejects if it fails. */
  async run(line: string): Promise<string> {
    const [command, ...args] = this.wrap(["sh", "-c", line]);
    return (await run(command, args, this.directory)).trim();
  }

  #runOnline(commandLine: readonly string[]): Promise<string> {
    const [command, ...args] = this.wrap(commandLine, "online");
    return run(command, args, this.directory);
  }

  /**
   * Provides what the Dockerfiles need: the tarball and the base image. If the image cannot be pulled, makes a stand-in
   * with the executable that `node` returns.
   */
  async prepareBuilds(node: () => string): Promise<void> {
    const packed = await tarball("quorate");
    cpSync(packed, `${this.directory}/tarballs/${basename(packed)}`);
    const image = baseImage.name;
    await this.#runOnline(["podman", "pull", image]).catch(async (error) => {
      console.log(`The base image is a stand-in. ${error.message}`);
      await this.#runOnline(["sh", "-ec", standInScript, "sh", image, dirname(dirname(node()))]);
    });
  }

  /** Builds an image. Its npm uses the machine's registry and certificate authorities. */
  async build(dockerfile: string, tags: readonly string[]): Promise<void> {
    const setting = async (key: string) => (await run("npm", ["config", "get", key], "/")).trim();
    const [registry, cafile] = await Promise.all([setting("registry"), setting("cafile")]);
    writeFileSync(`${this.directory}/npmrc`, `registry=${registry}\ncafile=${cafile}\n`);
    await this.#runOnline([
      "buildah",
      "build",
      "--isolation=chroot",
      "--pull-never",
      `--file=${dockerfile}`,
      `--volume=${this.directory}/npmrc:/root/.npmrc:ro`,
      ...(existsSync(cafile) ? [`--volume=${cafile}:${cafile}:ro`] : []),
      ...tags.map((tag) => `--tag=${tag}`),
      ".",
    ]);
  }

  async close(): Promise<void> {
    this.#holder.stdin!.end();
    await within("the containers to end", this.#closed, 60_000);
  }
}
