import type { IncarnationId, LogIndex, Term, Version } from '../../../src/common/base/ids.js'
import type { Configuration, Entry, InitialState, Message } from '../../../src/store/raft/types.js'
import { replica } from './configuration.js'
import { Node, type NodeConfig, RANGE, seededRandom } from './node.js'

type Envelope = 'range' | 'from' | 'to' | 'boot'
type Body<M> = M extends { needsSnapshot: boolean }
  ? Omit<M, Envelope | 'needsSnapshot'> & { readonly needsSnapshot?: boolean }
  : M extends Message
    ? Omit<M, Envelope>
    : never
/** A message in the form used by tests: the sender and the content. */
export type Said = Body<Message> & { readonly from: number; readonly boot?: number }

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
  /** The log existed before the replica got its id. */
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

  hear(...said: readonly Said[]): void {
    for (const { boot, ...message } of said) this.up.step(this.#envelope(message, boot))
  }

  tick(times: number): void {
    for (let n = 0; n < times; n += 1) this.up.tick()
  }

  /** Lets the replica's election timeout end. */
  loseLeader(): void {
    while (this.up.role === 'follower') this.up.tick()
  }

  /** All messages that the replica sends when everything is written, in order. */
  said(): readonly Message[] {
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
  lead(...voters: readonly number[]): readonly Message[] {
    this.loseLeader()
    this.said()
    const next = term(this.up.role === 'preCandidate' ? this.up.term + 1 : this.up.term)
    if (this.up.role === 'preCandidate') {
      this.hear(...voters.map((from) => ({ type: 'preVoteReply', from, term: next, granted: true }) as const))
      this.said()
    }
    this.hear(...voters.map((from) => ({ type: 'voteReply', from, term: next, granted: true }) as const))
    if (this.up.role !== 'leader') throw new Error(`not elected, but ${this.up.role}`)
    return this.said()
  }

  accepted(from: number, matchIndex: number): void {
    this.hear({ type: 'appendAccepted', from, term: this.up.term, matchIndex: index(matchIndex) })
  }

  propose(bytes = 1): void {
    const timestamp = (this.up.lastTimestamp + 1) as Version
    this.up.propose({ kind: 'commands', timestamp, payload: new Uint8Array(bytes) })
  }

  #envelope(said: Omit<Said, 'boot'>, boot: number | undefined): Message {
    const answers = said.type === 'appendRejected' || said.type === 'heartbeatReply' ? { needsSnapshot: false } : {}
    return { range: RANGE, to: this.id, boot: (boot ?? said.from) as IncarnationId, ...answers, ...said } as Message
  }
}

/** Only the messages of this type. */
export function only<T extends Message['type']>(
  messages: readonly Message[],
  type: T,
): Extract<Message, { type: T }>[] {
  return messages.filter((message): message is Extract<Message, { type: T }> => message.type === type)
}
