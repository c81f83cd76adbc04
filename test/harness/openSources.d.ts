/** The implementation is JavaScript, because it is the loader for TypeScript. */
export function openSources(): Promise<{
  load(file: string): Promise<unknown>;
  close(): Promise<void>;
}>;
