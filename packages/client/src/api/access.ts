import type { RequestOptions } from "@quorate/client-base";

/**
 * The prefixes that a role may read or write. A prefix applies to keys, lease names and recipe names. The empty prefix
 * matches everything. Any other prefix must end with a separator such as `/`, or it causes `INVALID_ARGUMENT`.
 */
export interface Permissions {
  readonly read?: readonly string[];
  /** Write permission includes read permission. */
  readonly write?: readonly string[];
}

export interface RoleInfo extends Required<Permissions> {
  readonly name: string;
}

export interface UserInfo {
  readonly name: string;
  readonly roles: readonly string[];
  /** The ids of the valid tokens, oldest first. A token has the form `quorate_<user>_<token id>_<secret>`. */
  readonly tokens: readonly number[];
}

export interface AddUserOptions extends RequestOptions {
  /** Names of existing roles, including the built-in `admin`, `backup` and `monitor`. Default: none. */
  readonly roles?: readonly string[];
  /** If false, the user gets no token and needs a client certificate. Default: true. */
  readonly withToken?: boolean;
}

/**
 * Manages users. Every method requires the `admin` role or the peer credential, and rejects with `PERMISSION_DENIED` if
 * the caller has neither. An invalid, unknown or duplicate name causes `INVALID_ARGUMENT`. Exceeding a limit causes
 * `TOO_LARGE`.
 */
export interface ClusterUsers {
  /** Returns all users, oldest first. The read is linearizable. */
  list(options?: RequestOptions): Promise<readonly UserInfo[]>;
  /**
   * Creates a user and returns its token, or "" if `withToken` is false. The cluster stores only a hash of the token.
   */
  add(name: string, options?: AddUserOptions): Promise<string>;
  /**
   * Removes a user and closes its connections. Its sessions expire after their TTL. From cluster version 2, its
   * certificates stay invalid if the name is added again.
   */
  remove(name: string, options?: RequestOptions): Promise<void>;
  grant(name: string, role: string, options?: RequestOptions): Promise<void>;
  revoke(name: string, role: string, options?: RequestOptions): Promise<void>;
  /** Returns a new token. Earlier tokens stay valid until they are revoked. A user can have up to eight tokens. */
  rotate(name: string, options?: RequestOptions): Promise<string>;
  /**
   * Revokes the token with the given id. Pass `"old"` to revoke all but the newest token, or `"all"` to revoke every
   * token. Returns the revoked ids.
   */
  revokeToken(
    name: string,
    token: number | "old" | "all",
    options?: RequestOptions,
  ): Promise<readonly number[]>;
}

/** Manages roles. The requirements and errors are those of `ClusterUsers`. */
export interface ClusterRoles {
  /** Returns all roles except the built-in ones, oldest first. The read is linearizable. */
  list(options?: RequestOptions): Promise<readonly RoleInfo[]>;
  add(name: string, options?: Permissions & RequestOptions): Promise<void>;
  /** Removes a role and revokes it from its users. */
  remove(name: string, options?: RequestOptions): Promise<void>;
  /** Adds permissions. If the role already has a permission for the same prefix, the new one replaces it. */
  grant(name: string, options: Permissions & RequestOptions): Promise<void>;
  /** Removes the permission for exactly this prefix. */
  revoke(name: string, prefix: string, options?: RequestOptions): Promise<void>;
}
