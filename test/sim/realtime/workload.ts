import type { App, Exposure } from '../../../src/app/index.js'
import type { Clock } from '../../../src/common/base/ports.js'
import type { Ledger } from '../entities/ledger.js'
import type { Page } from './page.js'

/** One part of the simulated app, with what its pages do and what must hold for it. */
export interface Workload {
  /** Returns the definitions before (version 1) or after (version 2) a deploy. */
  definitions(version: 1 | 2): readonly object[]
  /** Returns what a server exposes. `clock` is that of its process. */
  exposures(clock: Clock): readonly Exposure[]
  /** Runs before any page opens, and before any fault. */
  prepare?(app: App): Promise<void>
  /** Called when a page opens. It may act until `page.isActive` is false. */
  play(page: Page): void
  /** Describes what has not settled yet after the faults. It must not call the app, which would load entities. */
  unsettled(ledger: Ledger): Iterable<string>
  /** Returns the violations. It is called last, while the players' pages are still open. */
  verify(ledger: Ledger, app: App): Promise<Iterable<string>>
}
