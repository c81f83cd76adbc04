import type { Cancel } from "@quorate/raft";

const longestTimerMs = 0x7fff_ffff;

export function holdProcess(): Cancel {
  const timer = setInterval(() => {}, longestTimerMs);
  return () => clearInterval(timer);
}
