import type { RestoreOutcome, RestoreRules } from '../../src/app/model/entity/restore.js'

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

/** The items that one option of the command selects. */
export interface Selection {
  /** The option, as it was given. */
  readonly label: string
  items(): AsyncGenerator<RestoreItem>
}
