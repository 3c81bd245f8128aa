import { assert } from '../../../../src/common/base/assert.js'
import type { IncarnationId, NodeId, Version } from '../../../../src/common/base/ids.js'
import type { Message } from '../../../../src/store/raft/types.js'
import { Reachability, RangeLiveness } from '../../../../src/store/replicas/quiescence/reachability.js'
import { voters } from '../configuration.js'
import { Node, seededRandom, testConfig } from '../node.js'

const { heartbeatTicks, electionTicksMin } = testConfig

/** A node with one replica, of the same id. */
export class Member extends Node {
  readonly node = this.id as number as NodeId
  contacts!: Reachability
  ticks = 0
  /** Real time, in which a tick takes a millisecond. It passes while the process is stopped, too. */
  nowMs = 0
  process: 'running' | 'stopped' | 'killed' = 'running'
  /** The world's tick at which each round of heartbeats was sent, by term and round. */
  readonly rounds = new Map<string, number>()

  reboot(kind: 'follow' | 'campaign' = 'follow'): void {
    this.process = 'running'
    this.contacts = new Reachability({
      self: this.node,
      limits: { electionTicksMin, tickMs: 1 },
      tick: () => this.ticks,
      monotonicMs: () => this.nowMs,
    })
    this.liveness = new RangeLiveness(this.contacts, { nodeOf: (id) => id as number as NodeId })
    this.start({ kind })
  }
}

/** One range on the real cores and contacts, led by replica 1. Disks answer at once, and beats are lost or prompt. */
export class World {
  readonly members: readonly Member[]
  /** Sent and not delivered. */
  messages: Message[] = []
  readonly #cuts = new Set<number>()
  #ticks = 0

  constructor(size: number) {
    const ids = Array.from({ length: size }, (_, at) => at + 1)
    this.members = ids.map((id) => new Member(id, voters(...ids), seededRandom(id)))
    for (const member of this.members) member.reboot(member.id === 1 ? 'campaign' : 'follow')
    this.#beat()
    this.#beat()
    this.deliverAll()
  }

  /** Those that run and have their replica. */
  get living(): Member[] {
    return this.members.filter(({ process, raft }) => process === 'running' && raft !== null)
  }

  get leader(): Member | undefined {
    return this.living.filter(({ up }) => up.role === 'leader').sort((a, b) => b.up.term - a.up.term)[0]
  }

  cut(from: Member, to: Member): void {
    this.#cuts.add(10 * from.id + to.id)
  }

  isOpen(from: Member, to: Member): boolean {
    return to.process === 'running' && !this.#cuts.has(10 * from.id + to.id)
  }

  /** It is open again with the next beat that gets through. */
  loseSession(from: Member, to: Member): void {
    if (from.process !== 'running') return
    from.contacts.disconnected(to.node)
    if (from.raft?.isResting === false) from.raft.unreachable(to.id)
    this.turn(from)
  }

  kill(member: Member): void {
    member.process = 'killed'
    for (const other of this.members) this.loseSession(other, member)
  }

  heal(): void {
    this.#cuts.clear()
    for (const member of this.members) {
      if (member.process === 'killed') member.reboot()
      member.process = 'running'
    }
  }

  write(): void {
    const { leader } = this
    if (!leader?.up.canPropose()) return
    const timestamp = (leader.up.lastTimestamp + 1) as Version
    leader.up.propose({ kind: 'commands', timestamp, payload: new Uint8Array(1) })
    this.turn(leader)
  }

  deliver(at: number): void {
    const [message] = this.messages.splice(at, 1) as [Message]
    const to = this.members[message.to - 1]!
    if (!this.isOpen(this.members[message.from - 1]!, to)) return
    to.contacts.onFrame(message.from as number as NodeId)
    to.raft?.step(message)
    this.turn(to)
  }

  /** All but the first `kept`, and all that follow from them. */
  deliverAll(kept = 0): void {
    while (this.messages.length > kept) this.deliver(kept)
  }

  /** One heartbeat interval, in which no message arrives. */
  interval(): void {
    for (let tick = 0; tick < heartbeatTicks; tick++) this.#tick()
  }

  /** New messages arrive at once, those under way stay there. Returns whether `until` came true. */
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
      member.raft?.tick()
      member.contacts.dropSilent()
      this.turn(member)
    }
    if (this.#ticks % heartbeatTicks === 0) this.#beat()
  }

  #beat(): void {
    for (const from of this.members) {
      for (const to of this.members) {
        if (from === to || from.process !== 'running' || !this.isOpen(from, to)) continue
        to.contacts.connected(from.node)
        to.contacts.onFrame(from.node)
        if (to.contacts.onHeartbeat(from.node, (from.id * 1000 + from.boot) as IncarnationId, from.contacts.heartbeat)) this.turn(to)
      }
    }
  }

  turn(member: Member): void {
    const { raft } = member
    if (raft === null) return
    member.contacts.expireLeases()
    raft.lineUp()
    if (raft.mustWake) raft.wake()
    for (let ready = member.take(); ready !== null; ready = member.take()) {
      this.messages.push(...ready.sendNow, ...member.persist())
      member.apply()
      const round = `${raft.term} ${raft.readRounds.last}`
      if (raft.readRounds.last > 0 && !member.rounds.has(round)) member.rounds.set(round, this.#ticks)
      if (raft.role === 'leader') this.#checkLeases(member)
    }
  }

  #checkLeases(leader: Member): void {
    for (const { raft, rounds, id, process } of this.members) {
      if (id === leader.id || process === 'killed' || !raft?.mayLease || raft.term > leader.up.term) continue
      assert(raft.term < leader.up.term, 'two leaders in one term')
      const sent = rounds.get(`${raft.term} ${raft.readRounds.confirmed}`)
      assert(sent === undefined || this.#ticks - sent >= electionTicksMin, 'a leader is elected within a lease', id)
    }
  }
}
