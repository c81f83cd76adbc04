/**
 * Sends signals to the process group of a command, and monitors that group. The group contains the command and all its
 * descendants that have not moved to another group.
 */

import { readdirSync, readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { errorCode } from "@quorate/base";

const pollMs = 25;

/** Sends a signal to every process in the group. Returns the error if the group belongs to another user. */
export function signalGroup(groupId: number, signal: NodeJS.Signals): Error | undefined {
  try {
    process.kill(-groupId, signal);
  } catch (error) {
    if (errorCode(error) !== "ESRCH") return error as Error;
  }
  return undefined;
}

/** Resolves when no process in the group can run. Zombies are ignored, because a container might never reap them. */
export async function waitUntilEmpty(groupId: number): Promise<void> {
  let running: string | undefined;
  let zombies = "";
  for (; groupExists(groupId); await sleep(pollMs)) {
    if (running !== undefined && memberState(running, groupId) === "running") continue;
    const members = processIds().filter((pid) => memberState(pid, groupId) !== undefined);
    running = members.find((pid) => memberState(pid, groupId) === "running");
    if (running !== undefined || members.length === 0) continue;
    // A scan of /proc can miss a newly forked process. Wait until two scans find the same zombies. Then send SIGKILL to
    // the group, in case both scans missed a process.
    if (members.join() === zombies) {
      signalGroup(groupId, "SIGKILL");
      return;
    }
    zombies = members.join();
  }
}

function groupExists(groupId: number): boolean {
  try {
    return process.kill(-groupId, 0);
  } catch (error) {
    return errorCode(error) !== "ESRCH";
  }
}

/** Returns the ids of all processes, or an empty list on a system without /proc. */
function processIds(): readonly string[] {
  try {
    return readdirSync("/proc").filter((name) => /^\d+$/.test(name));
  } catch {
    return [];
  }
}

/** Returns undefined if the process has gone or is in another group. See proc_pid_stat(5). */
function memberState(pid: string, groupId: number): "running" | "zombie" | undefined {
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, "latin1");
    const { 0: state, 2: group, 17: threads } = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
    if (Number(group) !== groupId) return undefined;
    return state === "Z" && Number(threads) <= 1 ? "zombie" : "running";
  } catch {
    return undefined;
  }
}
