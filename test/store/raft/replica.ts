import type { IncarnationId, LogIndex, Term, Version } from '../../../src/common/base/ids.js'
import type { Configuration, Entry, InitialState, Message } from '../../../src/store/raft/types.js'
import { replica } from './configuration.js'
import { Node, type NodeConfig, RANGE, seededRandom } from './node.js'

type Envelope = 'range' | 'from' | 'to' | 'incarnation'
type Body<M> = M extends { needsSnapshot: boolean }
  ? Omit<M, Envelope | 'needsSnapshot'> & { readonly needsSnapshot?: boolean }
  : M extends Message
    ? Omit<M, Envelope>
    : never
/** A message in the form used by tests: the sender and the content. */
export type TestMessage = Body<Message> & { readonly from: number; readonly incarnation?: number }

export interface ReplicaOptions {
  readonly configuration: Configuration
  /** The terms of the entries on disk, from index 1. */
  readonly log?: readonly number[]
  readonly term?: number
  readonly vote?: number
  readonly commit?: number
  readonly applied?: number
  readonly config?: NodeConfig
  readonly start?: InitialState['start']
  /** See `InitialState.votesKnown`. */
  readonly votesKnown?: boolean
  /** The replica has just started, so it does not vote for one election timeout. */
  readonly fresh?: boolean
}

export const index = (value: number) => value as LogIndex
export const term = (value: number) => value as Term

export function entry(at: { index: number; term: number; bytes?: number }): Entry {
  const payload = new Uint8Array(at.bytes ?? 1)
  const timestamp = (at.term * 1_000 + at.index) as Version
  return { index: index(at.index), term: term(at.term), timestamp, kind: 'commands', payload }
}

/** Entries with these terms, from index `first` on. */
export function entries(first: number, terms: readonly number[]): readonly Entry[] {
  return terms.map((term, offset) => entry({ index: first + offset, term }))
}

/** Replica 1 with its disk; the test plays all other replicas. */
export class Replica extends Node {
  constructor(options: ReplicaOptions) {
    super(1, options.configuration.voters.length === 0 ? null : options.configuration, seededRandom(11), options.config)
    this.votesKnown = options.votesKnown ?? false
    const log = entries(1, options.log ?? [])
    const vote = options.vote === undefined ? null : replica(options.vote)
    const hardState = { term: term(options.term ?? log.at(-1)?.term ?? 0), vote, commit: index(options.commit ?? 0) }
    this.disk.write({ hardState, restored: null, entries: log })
    if (options.applied !== undefined) this.disk.checkpointTo(log.slice(0, options.applied))
    this.start(options.start, options.start === undefined && options.fresh !== true)
  }

  receive(...drain: readonly TestMessage[]): void {
    for (const { incarnation, ...message } of drain) this.raft.step(this.#envelope(message, incarnation))
  }

  tick(times: number): void {
    for (let n = 0; n < times; n += 1) this.raft.tick()
  }

  expireElectionTimeout(): void {
    while (this.raft.role === 'follower') this.raft.tick()
  }

  /** Takes and persists every pending `Ready`, and returns the messages sent, in order. */
  drain(): readonly Message[] {
    const messages: Message[] = []
    for (;;) {
      const ready = this.take()
      if (ready === null) return messages
      messages.push(...ready.sendNow)
      while (this.inFlight.length > 0) messages.push(...this.persist())
    }
  }

  /**
   * Makes the replica the leader of the next term with votes of `voters`. Its no-op is written but not acknowledged by
   * others.
   */
  becomeLeader(...voters: readonly number[]): readonly Message[] {
    this.expireElectionTimeout()
    this.drain()
    const next = term(this.raft.role === 'preCandidate' ? this.raft.term + 1 : this.raft.term)
    if (this.raft.role === 'preCandidate') {
      this.receive(...voters.map((from) => ({ type: 'preVoteReply', from, term: next, granted: true }) as const))
      this.drain()
    }
    this.receive(...voters.map((from) => ({ type: 'voteReply', from, term: next, granted: true }) as const))
    if (this.raft.role !== 'leader') throw new Error(`not elected, but ${this.raft.role}`)
    return this.drain()
  }

  receiveAck(from: number, matchIndex: number): void {
    this.receive({ type: 'appendAccepted', from, term: this.raft.term, matchIndex: index(matchIndex) })
  }

  propose(bytes = 1): void {
    const timestamp = (this.raft.lastTimestamp + 1) as Version
    this.raft.propose({ kind: 'commands', timestamp, payload: new Uint8Array(bytes) })
  }

  #envelope(drain: Omit<TestMessage, 'incarnation'>, incarnation: number | undefined): Message {
    const answers = drain.type === 'appendRejected' || drain.type === 'heartbeatReply' ? { needsSnapshot: false } : {}
    return {
      range: RANGE,
      to: this.id,
      incarnation: (incarnation ?? drain.from) as IncarnationId,
      ...answers,
      ...drain,
    } as Message
  }
}

/** Only the messages of this type. */
export function ofType<T extends Message['type']>(
  messages: readonly Message[],
  type: T,
): Extract<Message, { type: T }>[] {
  return messages.filter((message): message is Extract<Message, { type: T }> => message.type === type)
}
