import { assert } from '../../../../src/common/base/assert.js'
import type { IncarnationId, NodeId, Version } from '../../../../src/common/base/ids.js'
import type { Message } from '../../../../src/store/raft/types.js'
import { RangeLiveness, Reachability } from '../../../../src/store/replicas/node/quiescence/reachability.js'
import { voters } from '../configuration.js'
import { Node, seededRandom, testConfig } from '../node.js'

const { heartbeatTicks, electionTicksMin } = testConfig

/** A node with one replica, of the same id. */
export class Member extends Node {
  readonly node = this.id as number as NodeId
  reachability!: Reachability
  ticks = 0
  /** Real time, in which a tick takes a millisecond. It passes while the process is stopped, too. */
  nowMs = 0
  process: 'running' | 'stopped' | 'killed' = 'running'
  /** The harness tick at which each heartbeat round was sent, by term and round. */
  readonly rounds = new Map<string, number>()

  reboot(kind: 'follow' | 'campaign' = 'follow'): void {
    this.process = 'running'
    this.reachability = new Reachability({
      self: this.node,
      limits: { electionTicksMin, tickMs: 1 },
      tick: () => this.ticks,
      monotonicMs: () => this.nowMs,
    })
    this.liveness = new RangeLiveness(this.reachability, { nodeOf: (id) => id as number as NodeId })
    this.start({ kind })
  }
}

/**
 * One range, initially led by replica 1, using the real `Raft` and `Reachability`. Disk writes complete immediately,
 * and node heartbeats are either delivered immediately or lost.
 */
export class QuiescenceHarness {
  readonly members: readonly Member[]
  /** The messages in flight. */
  messages: Message[] = []
  readonly #blockedLinks = new Set<number>()
  #ticks = 0

  constructor(size: number) {
    const ids = Array.from({ length: size }, (_, at) => at + 1)
    this.members = ids.map((id) => new Member(id, voters(...ids), seededRandom(id)))
    for (const member of this.members) member.reboot(member.id === 1 ? 'campaign' : 'follow')
    this.#sendNodeHeartbeats()
    this.#sendNodeHeartbeats()
    this.deliverAll()
  }

  /** The members that are running and still have their replica. */
  get liveMembers(): Member[] {
    return this.members.filter(({ process, maybeRaft }) => process === 'running' && maybeRaft !== null)
  }

  get leader(): Member | undefined {
    return this.liveMembers.filter(({ raft }) => raft.role === 'leader').sort((a, b) => b.raft.term - a.raft.term)[0]
  }

  cut(from: Member, to: Member): void {
    this.#blockedLinks.add(10 * from.id + to.id)
  }

  isOpen(from: Member, to: Member): boolean {
    return to.process === 'running' && !this.#blockedLinks.has(10 * from.id + to.id)
  }

  /** Breaks a connection. The next node heartbeat that gets through reopens it. */
  disconnect(from: Member, to: Member): void {
    if (from.process !== 'running') return
    from.reachability.disconnected(to.node)
    if (from.maybeRaft?.isQuiescent === false) from.maybeRaft.reportUnreachable(to.id)
    this.iterate(from)
  }

  kill(member: Member): void {
    member.process = 'killed'
    for (const other of this.members) this.disconnect(other, member)
  }

  heal(): void {
    this.#blockedLinks.clear()
    for (const member of this.members) {
      if (member.process === 'killed') member.reboot()
      member.process = 'running'
    }
  }

  write(): void {
    const { leader } = this
    if (!leader?.raft.canPropose()) return
    const timestamp = (leader.raft.lastTimestamp + 1) as Version
    leader.raft.propose({ kind: 'commands', timestamp, payload: new Uint8Array(1) })
    this.iterate(leader)
  }

  deliver(at: number): void {
    const [message] = this.messages.splice(at, 1) as [Message]
    const to = this.members[message.to - 1]!
    if (!this.isOpen(this.members[message.from - 1]!, to)) return
    to.reachability.onFrame(message.from as number as NodeId)
    to.maybeRaft?.step(message)
    this.iterate(to)
  }

  /** Delivers all messages except the first `kept`, including any that are sent in response. */
  deliverAll(kept = 0): void {
    while (this.messages.length > kept) this.deliver(kept)
  }

  /** One heartbeat interval, in which no message arrives. */
  interval(): void {
    for (let tick = 0; tick < heartbeatTicks; tick++) this.#tick()
  }

  /**
   * Ticks until `until` holds, and returns whether it does. New messages arrive immediately; older ones stay in flight.
   */
  run(ticks: number, until = () => false): boolean {
    const kept = this.messages.length
    for (let tick = 0; tick < ticks && !until(); tick++) {
      this.#tick()
      this.deliverAll(kept)
    }
    return until()
  }

  #tick(): void {
    this.#ticks++
    for (const member of this.members) {
      member.nowMs++
      if (member.process !== 'running') continue
      member.ticks++
      member.maybeRaft?.tick()
      member.reachability.dropSilent()
      this.iterate(member)
    }
    if (this.#ticks % heartbeatTicks === 0) this.#sendNodeHeartbeats()
  }

  #sendNodeHeartbeats(): void {
    for (const from of this.members) {
      for (const to of this.members) {
        if (from === to || from.process !== 'running' || !this.isOpen(from, to)) continue
        to.reachability.connected(from.node)
        to.reachability.onFrame(from.node)
        if (
          to.reachability.onHeartbeat(
            from.node,
            (from.id * 1000 + from.starts) as IncarnationId,
            from.reachability.heartbeat,
          )
        )
          this.iterate(to)
      }
    }
  }

  iterate(member: Member): void {
    const { maybeRaft } = member
    if (maybeRaft === null) return
    member.reachability.expireLeases({ has: () => true })
    maybeRaft.scheduleFailover()
    if (maybeRaft.mustUnquiesce) maybeRaft.unquiesce()
    for (let ready = member.take(); ready !== null; ready = member.take()) {
      this.messages.push(...ready.sendNow, ...member.persist())
      member.apply()
      const round = `${maybeRaft.term} ${maybeRaft.readRounds.last}`
      if (maybeRaft.readRounds.last > 0 && !member.rounds.has(round)) member.rounds.set(round, this.#ticks)
      if (maybeRaft.role === 'leader') this.#checkLeases(member)
    }
  }

  #checkLeases(leader: Member): void {
    for (const { maybeRaft, rounds, id, process } of this.members) {
      if (id === leader.id || process === 'killed' || !maybeRaft?.mayLease || maybeRaft.term > leader.raft.term)
        continue
      assert(maybeRaft.term < leader.raft.term, 'two leaders in one term')
      const sent = rounds.get(`${maybeRaft.term} ${maybeRaft.readRounds.confirmed}`)
      assert(sent === undefined || this.#ticks - sent >= electionTicksMin, 'a leader is elected within a lease', id)
    }
  }
}
