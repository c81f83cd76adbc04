/** A cluster version, and a release of Quorate that supports it. */
export interface RequiredVersion {
  readonly version: number;
  readonly release: string;
}

/** Explains why a release that supports only the cluster version `supported` cannot read some data. */
export function unsupportedVersion({ version, release }: RequiredVersion, supported: number): string {
  return (
    `The data has cluster version ${version}, but this release supports only up to ${supported}. ` +
    `The data is intact. Use Quorate ${release} or later.`
  );
}
