import { type LoggerService, Module, type ModuleMetadata } from "@nestjs/common";
import { NestFactory } from "@nestjs/core";

/** Starts an application, and appends its warnings and errors to `lines`. Nest has one logger per process. */
export function start(metadata: ModuleMetadata, lines: string[] = []) {
  const record = (line: unknown): void => void lines.push(String(line));
  const logger: LoggerService = { log: () => {}, warn: record, error: record };
  @Module(metadata)
  class AppModule {}
  return NestFactory.createApplicationContext(AppModule, { logger, abortOnError: false });
}

export function moduleOf(metadata: ModuleMetadata, global = false) {
  return { module: class FeatureModule {}, global, ...metadata };
}
