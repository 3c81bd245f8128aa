import type { Holdfast } from '../../src/client/index.js'
import { inChunks } from '../../src/client/tables/reads.js'
import { type ErrorCode, HoldfastError } from '../../src/common/base/errors.js'
import { keySpan } from '../../src/common/base/span.js'
import type { BackupExtract } from '../../src/server/backup/extract.js'
import { type AppCommandOptions, findTypes, withApp } from '../admin/apps.js'
import type { Terminal } from '../output/terminal.js'
import { entityItems, logSpansOf, registryKeysOf, rowSpansOf, warnOfConsumers } from './entities.js'
import { KeyRestorer } from './keys.js'
import { protectLongerNames } from './longer-names.js'
import type { Selectors } from './selectors.js'
import type { ItemOutcome, RestoreItem, RestoreOptions, Selection } from './types.js'

const CONCURRENCY = 32
const ERASED_KEYS =
  'keys, rows and values that were deleted on purpose come back too; --exclude those of users who were erased since\n'
/** These errors concern only one item, and have changed nothing. Any other error ends the restore. */
const ITEM_ERRORS: readonly ErrorCode[] = [
  'COMMAND_FAILED',
  'CONDITION_FAILED',
  'FAILED_PRECONDITION',
  'INVALID_ARGUMENT',
  'SUSPENDED',
  'TOO_LARGE',
]

export interface DataRestore {
  readonly db: Holdfast
  readonly terminal: Terminal
  readonly extract: BackupExtract
  readonly selectors: Selectors
  /** The names of the items to leave out. */
  readonly excluded: ReadonlySet<string>
  readonly options: RestoreOptions & AppCommandOptions
  report(name: string, outcome: ItemOutcome): Promise<void>
}

/**
 * Copies the selected items from a backup into a running cluster (decision 0042). Everything is read and checked before
 * the first write. Each item is then compared with the cluster and written atomically, so no progress has to be stored.
 *
 * The newest record of each key is first collected in a temporary LevelDB, because the chunks of a continuous backup
 * are not sorted.
 */
export async function restoreData(restore: DataRestore): Promise<void> {
  const { db, extract, selectors, options } = restore
  const entities = await Promise.all(
    selectors.entities.map(async (each) => ({
      ...each,
      app: (await findTypes(db, options, 'entity', each.type))[0]!.app,
    })),
  )
  const [appName, otherApp] = new Set(entities.map(({ app }) => app))
  if (otherApp !== undefined)
    throw new HoldfastError(
      'INVALID_ARGUMENT',
      `the entities are in the apps ${appName} and ${otherApp}; restore one app at a time`,
    )
  for (const each of entities) await warnOfConsumers(restore.terminal, db, each)
  if (selectors.keys.length > 0) restore.terminal.note(ERASED_KEYS)

  const keys = new KeyRestorer(db, extract)
  await extract.load([...selectors.keys.map(({ span }) => span), ...entities.flatMap(registryKeysOf).map(keySpan)])
  const logSpans = await Promise.all(entities.map((each) => logSpansOf(extract, each)))
  await extract.load(logSpans.flat())
  const rowSpans = await Promise.all(entities.map((each) => rowSpansOf(extract, each)))
  await extract.load(rowSpans.flat())
  for (const { span } of selectors.keys) await keys.loadUploads(span)

  const ofKeys = selectors.keys.map((each) => ({ ...each, items: () => keys.items(each.span) }))
  if (appName === undefined) return restoreSelections(restore, ofKeys)
  await withApp(db, appName, options, (app) => {
    const ofEntities = entities.map((each) => ({ ...each, items: () => entityItems(app, extract, each) }))
    // Entities come last, because their timers and consumers may start work that reads the other data.
    return restoreSelections(restore, [...ofKeys, ...ofEntities])
  })
}

async function restoreSelections(restore: DataRestore, selections: readonly Selection[]): Promise<void> {
  await expectMatches(selections, restore.excluded)
  for (const selection of selections) {
    const checked = await protectLongerNames(selection, selections)
    for await (const items of inChunks(checked.items(), CONCURRENCY)) {
      const results = await Promise.allSettled(items.map((item) => restoreItem(restore, item)))
      for (const [at, result] of results.entries())
        if (result.status === 'fulfilled') await restore.report(items[at]!.name, result.value)
      const failure = results.find((result) => result.status === 'rejected')
      if (failure !== undefined) throw failure.reason
    }
  }
}

/** A misspelled selector must not pass as a success, and a misspelled exclusion must not bring back an erased user. */
async function expectMatches(selections: readonly Selection[], excluded: ReadonlySet<string>): Promise<void> {
  const unmatched = new Set(excluded)
  for (const selection of selections) {
    let isEmpty = true
    for await (const { name } of selection.items()) {
      isEmpty = false
      unmatched.delete(name)
    }
    if (isEmpty) throw noMatchError(selection.label, 'check its spelling, or pass an --at before the data was lost')
  }
  const [name] = unmatched
  if (name !== undefined) throw noMatchError(`--exclude ${name}`, 'use a name exactly as --dry-run prints it')
}

function noMatchError(option: string, advice: string): HoldfastError {
  return new HoldfastError(
    'NOT_FOUND',
    `nothing was restored, because ${option} matches nothing in the backup; ${advice}`,
  )
}

async function restoreItem({ excluded, options }: DataRestore, item: RestoreItem): Promise<ItemOutcome> {
  if (excluded.has(item.name)) return { status: 'skipped', reason: 'it is excluded' }
  try {
    return await item.restore(options)
  } catch (error) {
    if (!(error instanceof HoldfastError)) throw error
    if (ITEM_ERRORS.includes(error.code)) return { status: 'conflict', reason: error.message }
    const message = `the restore stopped at ${item.name}: ${error.message}. Run the command again to continue`
    throw new HoldfastError(error.code, message, { cause: error })
  }
}
