import { invalidArgument } from "@quorate/base";
import { type OptionSet, optionSet, required, satisfying, setting } from "@quorate/base/options";
import type { CredentialOptions } from "@quorate/transport";
import { type Address, isLoopback, readAddress } from "@quorate/transport/links";

/** The port for etcd clients. It uses the node's `tls` option and the cluster's users and roles. */
export interface EtcdOptions {
  /**
   * The URL to listen on, such as `http://127.0.0.1:2379`. An `https` URL requires the `tls` option. If the port is 0,
   * the operating system chooses a free port.
   */
  readonly listen: string;
  /**
   * The URL that the etcd member list shows for this node. Some clients use this URL when they reconnect. Default:
   * `listen`. If the host in `listen` is `0.0.0.0` or `[::]`, the default uses the host of the node's advertised
   * address instead. `node.etcdUrl` has the resulting URL.
   */
  readonly advertise?: string | undefined;
}

export interface EtcdSettings {
  readonly listen: Address;
  readonly advertise: Address | undefined;
}

const url = satisfying<string>(
  "a URL such as http://127.0.0.1:2379",
  (text) => readAddress(text, false, "http") !== undefined,
);

export const etcdOptions: OptionSet<EtcdOptions> = optionSet({
  listen: setting(
    required(url),
    "--etcd-listen URL",
    "serve the etcd API at this URL, such as http://127.0.0.1:2379",
  ),
  advertise: setting(
    url,
    "--etcd-advertise URL",
    "URL at which etcd clients reach this node (default: --etcd-listen)",
  ),
});

export function isWildcard({ host }: Address): boolean {
  return host === "0.0.0.0" || host === "::";
}

/** Parses the URLs of the `etcd` option. Throws `INVALID_ARGUMENT` if they are invalid or unsafe. */
export function resolveEtcd(
  options: EtcdOptions,
  { tls, secret, secretFile, insecure }: CredentialOptions & { readonly insecure?: boolean },
): EtcdSettings {
  const listen = readAddress(options.listen, tls !== undefined, "http") as Address;
  const advertise = readAddress(options.advertise, tls !== undefined, "http");
  if (advertise !== undefined && (isWildcard(advertise) || advertise.port === 0)) {
    throw invalidArgument(`etcd.advertise (${options.advertise}) must not use a wildcard address or port 0`);
  }
  if (listen.secure && (tls?.cert ?? tls?.certFile) === undefined) {
    throw invalidArgument(`Listening at ${options.listen} requires a TLS certificate and key`);
  }
  const isMutual = listen.secure && (tls?.ca ?? tls?.caFile) !== undefined;
  if (isMutual || isLoopback(listen.host) || (secret ?? secretFile) !== undefined || insecure === true) {
    return { listen, advertise };
  }
  throw invalidArgument(
    `${options.listen} can be reached from other machines, which could read and change the data. ` +
      "Use mutual TLS (an https:// URL and tls.ca), set a peer secret to require tokens, or set the insecure option",
  );
}
