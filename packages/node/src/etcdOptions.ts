import { invalidArgument, showValue } from "@quorate/base";
import { type OptionSet, optionSet, required, setting, text } from "@quorate/base/options";
import type { CredentialOptions } from "@quorate/transport";
import { type Address, isLoopback, parseAddress } from "@quorate/transport/links";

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

export const etcdOptions: OptionSet<EtcdOptions> = optionSet({
  listen: setting(
    required(text),
    "--etcd-listen URL",
    "serve the etcd API at this URL, such as http://127.0.0.1:2379",
  ),
  advertise: setting(
    text,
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
  const listen = parseUrl("listen", options.listen);
  const advertise = options.advertise === undefined ? undefined : parseUrl("advertise", options.advertise);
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

function parseUrl(name: string, url: string): Address {
  try {
    return parseAddress(url.startsWith("http") ? url.replace("http", "ws") : "");
  } catch {
    throw invalidArgument(
      `etcd.${name} must be a URL such as http://127.0.0.1:2379, but is ${showValue(url)}`,
    );
  }
}
