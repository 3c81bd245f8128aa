import type { LogIndex, NodeId, RangeId, ReplicaId, Term } from '../../../src/common/base/ids.js'
import type { Append, Entry, Message, PreVote, Vote } from '../../../src/store/raft/types.js'
import type { PeerMessage } from '../../../src/store/replicas/base/ports.js'
import { encodeCommands } from '../../../src/store/storage/codec/entry.js'
import { BOOT, type StoreHarness } from './harness.js'
import { DATA, v } from './requests.js'

const SELF = 1 as ReplicaId

function header(from: number, term: number, range: RangeId) {
  return { range, from: from as ReplicaId, to: SELF, incarnation: BOOT, term: term as Term }
}

/** An entry without commands. */
export function entry(index: number, term = 1): Entry {
  const payload = encodeCommands([])
  return { index: index as LogIndex, term: term as Term, timestamp: v(index), kind: 'commands', payload }
}

/** An append from the leader on node `from`. */
export function append(
  from: number,
  term: number,
  entries: readonly Entry[],
  options: { commit?: number; allPersisted?: number; previousTerm?: number; range?: RangeId } = {},
): Append {
  const previousIndex = ((entries[0]?.index ?? 1) - 1) as LogIndex
  return {
    type: 'append',
    ...header(from, term, options.range ?? DATA),
    previousIndex,
    previousTerm: (options.previousTerm ?? (previousIndex === 0 ? 0 : term)) as Term,
    entries,
    commit: (options.commit ?? 0) as LogIndex,
    allPersisted: (options.allPersisted ?? 0) as LogIndex,
  }
}

export function vote(from: number, term: number, options: Partial<Vote> = {}): Vote {
  const last = { lastIndex: 0 as LogIndex, lastTerm: 0 as Term }
  return { type: 'vote', ...header(from, term, DATA), ...last, transfer: false, ...options }
}

export function preVote(from: number, term: number, options: Partial<PreVote> = {}): PreVote {
  const last = { lastIndex: 0 as LogIndex, lastTerm: 0 as Term }
  return { type: 'preVote', ...header(from, term, DATA), ...last, ...options }
}

export function heartbeat(from: number, term: number, range: RangeId = DATA): Message {
  const nothing = { commit: 0 as LogIndex, allPersisted: 0 as LogIndex }
  return { type: 'heartbeat', ...header(from, term, range), ...nothing, round: 1 }
}

/**
 * Plays the harness's other nodes as followers that elect node 1 and accept what it sends. They reply immediately and
 * remember only the length of their logs. They drop messages of the `ignoredTypes`, and nodes in `mute` never reply.
 */
export class Followers {
  readonly ignoredTypes = new Set<PeerMessage['type']>()
  readonly mute = new Set<number>()
  readonly #ends = new Map<string, number>()

  constructor(harness: StoreHarness) {
    harness.onSent((to, message) => {
      if (this.ignoredTypes.has(message.type) || this.mute.has(to)) return
      const answer = this.#answer(to, message)
      if (answer !== null) harness.scheduler.schedule(0.1, () => harness.receive(to, answer))
    })
  }

  #answer(node: NodeId, message: PeerMessage): PeerMessage | null {
    switch (message.type) {
      case 'preVote':
        return { type: 'preVoteReply', ...this.#back(message), granted: true }
      case 'vote':
        return { type: 'voteReply', ...this.#back(message), granted: true }
      case 'append': {
        const matchIndex = (message.previousIndex + message.entries.length) as LogIndex
        const log = `${node}/${message.range}`
        this.#ends.set(log, Math.max(this.#ends.get(log) ?? 0, matchIndex))
        return { type: 'appendAccepted', ...this.#back(message), matchIndex }
      }
      case 'heartbeat': {
        const lastIndex = (this.#ends.get(`${node}/${message.range}`) ?? 0) as LogIndex
        return { type: 'heartbeatReply', ...this.#back(message), round: message.round, lastIndex, needsSnapshot: false }
      }
      default:
        return null
    }
  }

  #back({ range, from, to, term }: Message) {
    return { range, from: to, to: from, incarnation: BOOT, term }
  }
}
