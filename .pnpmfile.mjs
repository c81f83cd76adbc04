/**
 * npm installs the `devDependencies` of a Git dependency, and knows neither `catalog:` nor `workspace:`. The root's
 * manifest therefore lists them under another name. See "Packaging" in ARCHITECTURE.md.
 */
export const hooks = {
  readPackage: (manifest) =>
    manifest.toolDependencies === undefined
      ? manifest
      : {
          ...manifest,
          dependencies: {},
          optionalDependencies: {},
          devDependencies: manifest.toolDependencies,
        },
};
