/** Models hosts on a switch with network namespaces. A process keeps each one alive, which needs no root. */
import { Child } from "./processes.ts";
import { inNamespace } from "./tunnel.ts";

export const addressOf = (index: number): string => `10.77.0.${index + 1}`;

const inside = ({ process }: Child): string[] =>
  `nsenter -t ${process.pid} -U -n --preserve-credentials`.split(" ");
const shell = (...lines: string[]): string[] => ["sh", "-ec", ['PATH="$PATH:/sbin"', ...lines].join("\n")];

/** This command fails if the machine cannot create the hosts. */
export const hostsProbe: readonly string[] = [
  ...inNamespace,
  ...shell("nsenter -V", "ip link add type bridge", "ip link add type veth"),
];

async function open(prefix: readonly string[], ...setup: string[]): Promise<Child> {
  const child = new Child([...prefix, ...shell(...setup, "exec cat")]);
  await child.ask("The setup of a network namespace", {});
  return child;
}

export class Hosts {
  readonly #hosts: Child[] = [];
  #switch: Child | undefined;

  /** Gives a host a new namespace with its old addresses. Returns the prefix that runs a command there. */
  async renew(index: number): Promise<string[]> {
    this.#switch ??= await open(inNamespace, "ip link add name hub up type bridge");
    const { pid } = this.#switch.process;
    const old = this.#hosts[index];
    const host = await open(
      [...inside(this.#switch), "unshare", "-n"],
      ...(old ? [`nsenter -t ${pid} -n ip link del to${index}`] : []),
      `ip link add eth0 address 02:00:00:00:00:1${index} type veth peer name to${index} netns ${pid}`,
      `nsenter -t ${pid} -n ip link set to${index} master hub up`,
      `ip addr add ${addressOf(index)}/24 dev eth0`,
      "ip link set eth0 up",
      "ip link set lo up",
    );
    this.#hosts[index] = host;
    // The old namespace ends last, because the kernel would give its number to the new one.
    await old?.kill();
    return inside(host);
  }

  async stop(): Promise<void> {
    await Promise.all([...this.#hosts, this.#switch].map((child) => child?.kill()));
  }
}
