import type { Span } from '../../../common/base/descriptor.js'
import type { Version } from '../../../common/base/ids.js'
import type { Row } from '../../../common/protocol/rows.js'
import type { Operation } from '../histories/linearizability.js'

type Untimed<T> = T extends Operation ? Omit<T, 'client' | 'invoke' | 'complete' | 'status'> : never

/** The effect of a call on one key. `version`: the version found or written; 0: the key is absent; omitted: unknown. */
export type Call = Untimed<Operation> & { readonly version?: Version }

export type EndedCall = Operation & { readonly version?: Version }

/** Whether a read saw all its keys at the same version. 'goes on': the same version as the previous read of the same client. */
export type View = boolean | 'goes on'

export interface HistoryObserver {
  /** A call with one or several keys has ended. */
  ended(calls: readonly EndedCall[], isOneView: View): void
  /**
   * Reads that any replica has answered. They may be outdated, but not older than what the client had seen, unless
   * `seen` is null.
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
  /**
   * For a page from any replica: the highest version that the client had seen, which the page must include. Null: no
   * such requirement.
   */
  readonly seen: Version | null
}

export interface FollowedRead {
  readonly client: number | string
  readonly key: string
  readonly result: string | null
  /** The version found; 0: the key is absent. */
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

  /** The next position on the real-time axis, for the start of a call. */
  moment(): number {
    return ++this.#moment
  }

  /** Reads that any replica has answered. They are not part of the history, as they need not be linearizable. */
  followed(reads: readonly FollowedRead[], seen: Version | null): void {
    this.#acknowledged++
    this.#observer?.followed(reads, seen)
  }

  /** One page of a scan that may have others. */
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
