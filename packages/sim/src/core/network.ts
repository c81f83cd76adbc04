/**
 * The network of the core layer. It carries messages as plain objects, and loses, duplicates, delays and
 * reorders them according to the link profile.
 *
 * A frame can still arrive after its sender or receiver has restarted, and Raft must tolerate that. If reordering is
 * enabled, each message has its own frame. Neither end is notified when a path is cut. A core is notified only when a
 * peer's connection closes. If that peer was the leader, the core can start an election early.
 */
import type { Envelope, MemberId, Message } from "@quorate/raft";
import type { World } from "../world/world.ts";

/** A network endpoint. `at` is its index among all endpoints. */
export interface CoreEndpoint {
  readonly name: string;
  readonly memberId: MemberId;
  readonly at: number;
  /** Called when messages arrive. A host that is down drops them. */
  receive(from: MemberId, messages: readonly Message[]): void;
  /** Called when the peer has closed its connection or the peer's process has died. */
  peerLost(peer: MemberId): void;
}

interface Frame {
  readonly from: CoreEndpoint;
  readonly to: CoreEndpoint;
  readonly messages: Message[];
}

function frameTo(frames: readonly Frame[], to: CoreEndpoint | undefined): Frame | undefined {
  for (const frame of frames) if (frame.to === to) return frame;
  return undefined;
}

/** The maximum number of frames buffered on a cut path. Older frames are dropped, to model a full socket buffer. */
const maxStuckFrames = 1_024;

/** How long a held frame waits for another frame to overtake it. */
const swapWithinMs = 20;

export class CoreNetwork {
  private readonly world: World;
  private readonly ends: readonly CoreEndpoint[];
  private readonly byMember: ReadonlyMap<MemberId, CoreEndpoint>;
  /** The arrival time of the last in-order frame on each path. */
  private readonly lastArrivalMs: number[];
  private readonly stuck = new Map<number, Frame[]>();
  /** The frame that each path is holding back until the next frame has been sent. */
  private readonly swapped = new Map<number, Frame>();

  constructor(world: World, ends: readonly CoreEndpoint[]) {
    this.world = world;
    this.ends = ends;
    this.byMember = new Map(ends.map((end) => [end.memberId, end]));
    this.lastArrivalMs = Array.from({ length: ends.length * ends.length }, () => 0);
    world.paths.onHeal((from, to) => this.healed(from, to));
  }

  /** Sends all messages of one turn. */
  send(from: CoreEndpoint, envelopes: readonly Envelope[]): void {
    if (envelopes.length === 1 || this.world.paths.link.reordering > 0) {
      for (const { to, message } of envelopes) this.sendTo(from, to, message);
      return;
    }
    const frames: Frame[] = [];
    for (const { to: member, message } of envelopes) {
      const to = this.byMember.get(member);
      const frame = frameTo(frames, to);
      if (frame !== undefined) frame.messages.push(message);
      else if (to !== undefined) frames.push({ from, to, messages: [message] });
    }
    for (const frame of frames) this.post(frame);
  }

  /** Tells all reachable peers that the process of `from` has exited, as a real operating system would. */
  closed(from: CoreEndpoint): void {
    for (const to of this.ends) if (to !== from) this.notifyClosed(from, to, this.world.paths.delayMs());
  }

  private notifyClosed(from: CoreEndpoint, to: CoreEndpoint, delayMs: number): void {
    const { scheduler, paths } = this.world;
    if (paths.isCut(from.name, to.name)) return;
    scheduler.schedule(delayMs, undefined, () => {
      if (!paths.isCut(from.name, to.name)) to.peerLost(from.memberId);
    });
  }

  private sendTo(from: CoreEndpoint, member: MemberId, message: Message): void {
    const to = this.byMember.get(member);
    if (to !== undefined) this.post({ from, to, messages: [message] });
  }

  private post(frame: Frame): void {
    const { paths, trace } = this.world;
    const { from, to } = frame;
    if (paths.isCut(from.name, to.name)) {
      this.stick(frame);
      return;
    }
    const delaysMs = paths.delaysMs(from.name, to.name);
    if (delaysMs.length === 0) {
      trace.note(from.name, `frame to ${to.name} lost`);
      return;
    }
    if (paths.damages()) {
      // The checksum would detect the corruption, so the frame is dropped.
      trace.note(from.name, `frame to ${to.name} damaged`);
      return;
    }
    const path = this.pathOf(from, to);
    const kept = this.swapped.get(path);
    if (kept === undefined && paths.swaps()) {
      this.holdForSwap(path, frame);
      return;
    }
    const isRepeated = delaysMs.length > 1;
    for (const delayMs of delaysMs) this.dispatch(frame, delayMs, isRepeated || paths.overtakes());
    if (isRepeated) trace.note(from.name, `frame to ${to.name} repeated`);
    if (kept !== undefined) this.release(path, kept);
  }

  /** Holds a frame until the next frame overtakes it, or until `swapWithinMs` has passed. */
  private holdForSwap(path: number, frame: Frame): void {
    this.swapped.set(path, frame);
    this.world.scheduler.schedule(swapWithinMs, undefined, () => this.release(path, frame));
  }

  private release(path: number, frame: Frame): void {
    if (this.swapped.get(path) !== frame) return;
    this.swapped.delete(path);
    this.dispatch(frame, this.world.paths.delayMs(), false);
  }

  private dispatch(frame: Frame, delayMs: number, overtakes: boolean): void {
    const { scheduler } = this.world;
    const { from, to } = frame;
    let atMs = scheduler.nowMs + delayMs;
    if (!overtakes) {
      const path = this.pathOf(from, to);
      atMs = Math.max(atMs, this.lastArrivalMs[path] as number);
      this.lastArrivalMs[path] = atMs;
    }
    scheduler.place(atMs - scheduler.nowMs, undefined, () => this.exitPath(frame));
  }

  /** Handles a frame at the end of its path. A cut also blocks frames that were already in flight. */
  private exitPath(frame: Frame): void {
    const { paths, scheduler } = this.world;
    const { from, to } = frame;
    if (paths.isCut(from.name, to.name)) this.stick(frame);
    else if (paths.isClogged(from.name, to.name)) {
      paths.whenUnclogged(from.name, to.name, () => {
        scheduler.schedule(0, undefined, () => this.exitPath(frame));
      });
    } else to.receive(from.memberId, frame.messages);
  }

  private stick(frame: Frame): void {
    const path = this.pathOf(frame.from, frame.to);
    const stuck = this.stuck.get(path);
    if (stuck === undefined) this.stuck.set(path, [frame]);
    else {
      if (stuck.length >= maxStuckFrames) stuck.shift();
      stuck.push(frame);
    }
  }

  private healed(from: string, to: string): void {
    const [sender, receiver] = [this.endAt(from), this.endAt(to)];
    if (sender === undefined || receiver === undefined) return;
    const path = this.pathOf(sender, receiver);
    const stuck = this.stuck.get(path) ?? [];
    this.stuck.delete(path);
    switch (this.world.paths.link.healMode) {
      case "keep":
        for (const frame of stuck) this.post(frame);
        return;
      case "drop":
        return;
      case "reset":
        this.notifyClosed(sender, receiver, 0);
        this.notifyClosed(receiver, sender, 0);
    }
  }

  private endAt(name: string): CoreEndpoint | undefined {
    return this.ends.find((end) => end.name === name);
  }

  private pathOf(from: CoreEndpoint, to: CoreEndpoint): number {
    return from.at * this.ends.length + to.at;
  }
}
