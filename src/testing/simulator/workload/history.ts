import type { Span } from '../../../common/base/descriptor.js'
import type { Version } from '../../../common/base/ids.js'
import type { Row } from '../../../common/protocol/rows.js'
import type { Operation } from '../histories/linearizability.js'

type Untimed<T> = T extends Operation ? Omit<T, 'client' | 'invoke' | 'complete' | 'status'> : never

/**
 * The effect of a call on one key. `version` is the version that was read or written. It is 0 if the key was absent,
 * and omitted if unknown.
 */
export type Call = Untimed<Operation> & { readonly version?: Version }

export type EndedCall = Operation & { readonly version?: Version }

/**
 * Whether a read saw all its keys at one version. 'continued' means the same version as the client's previous read, as
 * for the later pages of a scan.
 */
export type View = boolean | 'goes on'

export interface HistoryObserver {
  /** A call with one or several keys has ended. */
  ended(calls: readonly EndedCall[], isOneView: View): void
  /**
   * Follower or stale reads have ended. They may be outdated, but must include the version `seen` unless that is null.
   */
  followed(reads: readonly FollowedRead[], seen: Version | null): void
  /** One page of a scan. */
  scanned(page: ScannedPage): void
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

export interface FollowedRead {
  readonly client: number | string
  readonly key: string
  readonly result: string | null
  /** The version that was read, or 0 if the key was absent. */
  readonly version: Version
}

/** The calls of all clients, in the order in which they ended. */
export class History {
  readonly operations: Operation[] = []
  readonly #observer: HistoryObserver | null
  #moment = 0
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
  moment(): number {
    return ++this.#moment
  }

  /**
   * Passes follower or stale reads to the observer. They are not added to the history, because they need not be
   * linearizable.
   */
  followed(reads: readonly FollowedRead[], seen: Version | null): void {
    this.#acknowledged++
    this.#observer?.followed(reads, seen)
  }

  /** Passes one page of a scan to the observer. */
  scanned(page: ScannedPage): void {
    this.#observer?.scanned(page)
  }

  /** A call has ended; `calls` has its effect on each key. */
  ended(
    client: number,
    invoke: number,
    status: Operation['status'],
    calls: readonly Call[],
    isOneView: View = false,
  ): void {
    if (status === 'ok') this.#acknowledged++
    if (status === 'info') this.#unknown++
    const complete = this.moment()
    const ended = calls.map((call) => ({ ...call, client, invoke, complete, status }) as EndedCall)
    this.operations.push(...ended)
    this.#observer?.ended(ended, isOneView)
  }
}
