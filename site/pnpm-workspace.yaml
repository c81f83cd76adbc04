# The site is a separate workspace, so that installing the packages does not install its tools.
catalog:
  mermaid: 11.17.2
  typedoc: 0.28.20
  typedoc-plugin-markdown: 4.14.1
  typedoc-plugin-missing-exports: 4.1.4
  # TypeDoc needs the compiler API, which TypeScript 7 does not have.
  typescript: 6.0.3
  vitepress: 1.6.4

allowBuilds:
  esbuild: false

verifyDepsBeforeRun: install
pmOnFail: ignore
