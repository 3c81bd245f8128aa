import type { RestoreOutcome, RestoreRules } from '../../src/app/model/entity/lifecycle/restore.js'

export interface RestoreOptions extends RestoreRules {
  readonly dryRun: boolean
}

export type ItemOutcome = RestoreOutcome | { readonly status: 'skipped'; readonly reason: string }

/** What is restored atomically: a key, a table's row, a bucket's value or an entity. */
export interface RestoreItem {
  /** How the item is printed, and named in --exclude. */
  readonly name: string
  restore(options: RestoreOptions): Promise<ItemOutcome>
}

/** An option of the command that selects items. */
export interface Selector {
  /** The option, as it was given. */
  readonly label: string
  /** How the names of its items begin, if it selects them by a prefix of text. */
  readonly namePrefix?: string
}

/** The items that one option of the command selects. */
export interface Selection extends Selector {
  items(): AsyncGenerator<RestoreItem>
}
