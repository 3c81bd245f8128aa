import { assert } from '../../common/base/assert.js'
import type { LogIndex, ReplicaId } from '../../common/base/ids.js'
import type { Message, Ready } from './types.js'

/** A lazily allocated list. Most stay empty, and every active range has its own in every loop iteration. */
type List<T> = T[] | null

/**
 * Collects a Raft replica's outgoing messages, ReadIndex results and snapshot requests until the next `Ready`, the
 * batch of effects that the store takes from Raft and carries out.
 */
export class RaftOutbox {
  #sendNow: List<Message> = null
  /** Messages that must wait for the fsync of the term, vote or entries that they depend on. */
  #sendAfterPersist: List<Message> = null
  #reads: List<Ready['reads'][number]> = null
  /** The ids (contexts) of the reads that cannot be confirmed, because leadership was lost. */
  #failedReads: List<number> = null
  #snapshots: List<ReplicaId> = null
  /** Acknowledgements are cumulative, so each `Ready` carries only the highest match index. */
  #acknowledgement: { readonly to: ReplicaId; readonly matchIndex: LogIndex } | null = null

  get isEmpty(): boolean {
    return (
      this.#sendNow === null &&
      this.#sendAfterPersist === null &&
      this.#reads === null &&
      this.#failedReads === null &&
      this.#snapshots === null &&
      this.#acknowledgement === null
    )
  }

  sendNow(message: Message): void {
    this.#sendNow = pushed(this.#sendNow, message)
  }

  sendAfterPersist(message: Message): void {
    this.#sendAfterPersist = pushed(this.#sendAfterPersist, message)
  }

  acknowledge(to: ReplicaId, matchIndex: LogIndex): void {
    const waiting = this.#acknowledgement
    assert(waiting === null || waiting.to === to, 'two leaders in one term', waiting?.to, to)
    if (waiting === null || waiting.matchIndex < matchIndex) this.#acknowledgement = { to, matchIndex }
  }

  takeAcknowledgement(): { readonly to: ReplicaId; readonly matchIndex: LogIndex } | null {
    const acknowledgement = this.#acknowledgement
    this.#acknowledgement = null
    return acknowledgement
  }

  confirmReads(reads: Ready['reads']): void {
    for (const read of reads) this.#reads = pushed(this.#reads, read)
  }

  failReads(contexts: readonly number[]): void {
    for (const context of contexts) this.#failedReads = pushed(this.#failedReads, context)
  }

  requestSnapshot(replica: ReplicaId): void {
    this.#snapshots = pushed(this.#snapshots, replica)
  }

  /** Drops unsent votes and acknowledgements when the term changes, because they may no longer be true. */
  dropPendingResponses(): void {
    this.#acknowledgement = null
    this.#sendAfterPersist = null
  }

  take(): Pick<Ready, 'sendNow' | 'sendAfterPersist' | 'reads' | 'failedReads' | 'snapshots'> {
    const effects = {
      sendNow: this.#sendNow ?? EMPTY,
      sendAfterPersist: this.#sendAfterPersist ?? EMPTY,
      reads: this.#reads ?? EMPTY,
      failedReads: this.#failedReads ?? EMPTY,
      snapshots: this.#snapshots ?? EMPTY,
    }
    this.#sendNow = null
    this.#sendAfterPersist = null
    this.#reads = null
    this.#failedReads = null
    this.#snapshots = null
    return effects
  }
}

const EMPTY: readonly never[] = []

function pushed<T>(list: List<T>, item: T): T[] {
  if (list === null) return [item]
  list.push(item)
  return list
}
