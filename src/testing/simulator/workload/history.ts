import type { Span } from '../../../common/base/descriptor.js'
import type { Version } from '../../../common/base/ids.js'
import type { Row } from '../../../common/protocol/rows.js'
import type { Operation } from './operation.js'

type Untimed<T> = T extends Operation ? Omit<T, 'client' | 'invoke' | 'complete' | 'status'> : never

/**
 * The effect of a call on one key. `version` is the version that was read or written. It is 0 if the key was absent,
 * and omitted if unknown.
 */
export type KeyEffect = Untimed<Operation> & { readonly version?: Version }

export type EndedCall = Operation & { readonly version?: Version }

/**
 * Whether a read saw all its keys at one version. 'continued' means the same version as the client's previous read, as
 * for the later pages of a scan.
 */
export type SnapshotRead = boolean | 'continued'

export interface HistoryObserver {
  /** A call with one or several keys has ended. */
  onCallEnded(calls: readonly EndedCall[], isSnapshot: SnapshotRead): void
  /**
   * Follower or stale reads have ended. For follower reads, `seen` is the highest version that the client had received
   * before, and the results must be at least that recent. For stale reads it is null.
   */
  onFollowerReads(reads: readonly FollowerRead[], seen: Version | null): void
  /** One page of a scan. */
  onScanPage(page: ScannedPage): void
}

export interface ScannedPage {
  readonly client: number | string
  /** The span that the page covers completely. */
  readonly span: Span
  /** The version that the page shows. The first page of a range determines it for the following ones. */
  readonly at: Version
  readonly rows: readonly Row[]
  /** The rows have no values. */
  readonly keysOnly: boolean
  /** For a follower read, the highest version that the client had seen, which the page must include. Otherwise null. */
  readonly seen: Version | null
}

export interface FollowerRead {
  readonly client: number | string
  readonly key: string
  readonly result: string | null
  /** The version that was read, or 0 if the key was absent. */
  readonly version: Version
}

/** The calls of all clients, in the order in which they ended. */
export class WorkloadHistory {
  readonly operations: Operation[] = []
  readonly #observer: HistoryObserver | null
  #time = 0
  #acknowledged = 0
  #unknown = 0

  constructor(observer: HistoryObserver | null = null) {
    this.#observer = observer
  }

  /** Number of successful operations. */
  get acknowledged(): number {
    return this.#acknowledged
  }

  /** Number of writes whose outcome is unknown. */
  get unknown(): number {
    return this.#unknown
  }

  /** Advances the logical clock that orders the starts and ends of calls, and returns its new value. */
  tick(): number {
    return ++this.#time
  }

  /**
   * Passes follower or stale reads to the observer. They are not added to the history, because they need not be
   * linearizable.
   */
  onFollowerReads(reads: readonly FollowerRead[], seen: Version | null): void {
    this.#acknowledged++
    this.#observer?.onFollowerReads(reads, seen)
  }

  /** Passes one page of a scan to the observer. */
  onScanPage(page: ScannedPage): void {
    this.#observer?.onScanPage(page)
  }

  /** A call has ended; `calls` has its effect on each key. */
  ended(
    client: number,
    invoke: number,
    status: Operation['status'],
    calls: readonly KeyEffect[],
    isSnapshot: SnapshotRead = false,
  ): void {
    if (status === 'ok') this.#acknowledged++
    if (status === 'info') this.#unknown++
    const complete = this.tick()
    const ended = calls.map((call) => ({ ...call, client, invoke, complete, status }) as EndedCall)
    this.operations.push(...ended)
    this.#observer?.onCallEnded(ended, isSnapshot)
  }
}
