/** Builds images and runs them under Podman, while a client on the host increments a counter. */
import { cpSync, readFileSync, writeFileSync } from "node:fs";
import { expect, it, onTestFinished, type TestContext } from "vitest";
import { missingRequirement } from "../harness/real/requirements.ts";
import { until } from "../harness/real/waiting.ts";
import { runtime } from "../packaging/project.ts";
import { root } from "../tidy/repoFiles.ts";
import { expectNoFailure, expectWrites, startCounter } from "./counter.ts";
import { baseImage, PodmanHost } from "./podmanHost.ts";
import { finishedRuns, service } from "./service.ts";

const ids = ["a", "b", "c"];
const endpoints = [7101, 7102, 7103].map((port) => `ws://127.0.0.1:${port}`);
const withSecret = "QUORATE_SECRET=the-secret-of-the-containers";
const patient = { withinMs: 120_000 };
const read = (path: string): string => readFileSync(path, "utf8");

/** Returns a host that has the base image, and in its directory the tarball and a copy of `deploy`. */
async function startHost(skip: TestContext["skip"]): Promise<PodmanHost> {
  const missing = missingRequirement(["podman", "buildah", "debootstrap", "curl", "ip", "nsenter"], true);
  skip(missing !== undefined, missing);
  const host = await PodmanHost.create();
  onTestFinished(() => host.close());
  cpSync(`${root}/deploy`, `${host.directory}/deploy`, { recursive: true });
  await host.prepareBuilds(() => runtime(`node${baseImage.major}`, skip));
  return host;
}

it("the Compose file loses no write in a kill, a rolling restart, and down and up", async ({ skip }) => {
  const program = `${withSecret} ${runtime("docker-compose", skip)}`;
  const host = await startHost(skip);
  const compose = (line: string) => host.run(`${program} --file deploy/compose.yaml ${line}`);
  const inspect = (id: string, field: string) => host.run(`podman inspect -f {{.${field}}} quorate-${id}-1`);
  // Without systemd, Podman runs a health check only on request.
  const healthy = (id: string) =>
    until(`${id} is healthy`, () => host.run(`podman healthcheck run quorate-${id}-1`), patient);
  const up = async (): Promise<void> => {
    await compose("up --detach --no-build");
    for (const id of ids) await healthy(id);
  };
  await host.build("deploy/Dockerfile", (await compose("config --images")).split("\n"));
  await up();
  const increments = startCounter(host, [withSecret], endpoints);
  await expectWrites(increments, "at first");

  // `podman kill` would turn the restart policy off.
  const { leader } = JSON.parse(await compose("exec a quorate status --endpoints a:7101 --json"));
  await host.run(`kill -KILL ${await inspect(leader, "State.Pid")}`);
  await expectWrites(increments, "after the kill");
  await healthy(leader);
  expect(await inspect(leader, "RestartCount")).toBe("1");

  for (const id of ids) {
    await compose(`stop ${id}`);
    expect(await inspect(id, "State.ExitCode"), `the exit code of ${id}`).toBe("0");
    await expectWrites(increments, `without ${id}`);
    await compose(`start ${id}`);
    await healthy(id);
  }
  expectNoFailure(increments, "A kill and a rolling restart");

  await compose("down");
  expect(await host.run("podman ps --all --quiet")).toBe("");
  await up();
  await expectWrites(increments, "after down and up");
});

async function buildService(host: PodmanHost): Promise<void> {
  const fastify = /^ +fastify: (.*)/m.exec(read(`${root}/pnpm-workspace.yaml`))?.[1];
  writeFileSync(`${host.directory}/service.mjs`, service);
  const dockerfile = `FROM ${baseImage.name}
WORKDIR /app
COPY tarballs service.mjs ./
RUN npm install --ignore-scripts ./quorate-*.tgz fastify@${fastify}
ENV HOST=0.0.0.0 QUORATE_LISTEN=ws://0.0.0.0:7101 QUORATE_DATA_DIR=/data
ENV QUORATE_PEERS=${ids.map((id) => `${id}=ws://${id}:7101`).join(",")}
CMD exec node service.mjs >> /output`;
  writeFileSync(`${host.directory}/Dockerfile`, dockerfile);
  await host.build("Dockerfile", ["service"]);
}

it("three rolls of containers that embed their nodes keep the quorum and repeat no work", async ({
  skip,
}) => {
  const host = await startHost(skip);
  await buildService(host);
  writeFileSync(`${host.directory}/output`, "");
  const runs = (): number[] => finishedRuns(read(`${host.directory}/output`));
  const start = (id: string, at: number) =>
    host.run(`podman run --detach --name ${id} --network service --env QUORATE_ID=${id} --env ${withSecret} \
      --publish ${7101 + at}:7101 --publish ${3000 + at}:3000 --volume data-${id}:/data --volume ./output:/output service`);
  const ready = (id: string, at: number) =>
    until(
      `${id} is ready`,
      () => host.run(`curl -fsS -m 5 --noproxy '*' 127.0.0.1:${3000 + at}/ready`),
      patient,
    );
  await host.run("podman network create service");
  for (const [at, id] of ids.entries()) await start(id, at);
  for (const [at, id] of ids.entries()) await ready(id, at);
  const increments = startCounter(host, [withSecret], endpoints);
  await expectWrites(increments, "at first");

  for (let roll = 0; roll < 3; roll += 1) {
    // Only the probe separates the start of one container from the stop of the next.
    for (const [at, id] of ids.entries()) {
      await host.run(`podman stop ${id}`);
      expect(await host.run(`podman wait ${id}`), read(`${host.directory}/output`).slice(-3_000)).toBe("0");
      const before = runs().length;
      await expectWrites(increments, `without ${id}`);
      await until(`a run finishes without ${id}`, () => runs().length > before, patient);
      await host.run(`podman rm ${id}`);
      await start(id, at);
      await ready(id, at);
    }
  }
  await expectWrites(increments, "after the rolls");
  const seconds = runs();
  expectNoFailure(increments, `Three rolls with ${seconds.length} runs`);
  expect(seconds, "each run finishes once").toEqual(seconds.map((_, at) => seconds[0]! + at));
});
