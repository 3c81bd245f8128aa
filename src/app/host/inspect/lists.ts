import type { Holdfast } from '../../../client/types.js'
import { type GroupKey, groupNumber, type Head, type KindRow, keys, type RowKey } from '../../entity/rows.js'
import { GONE_AFTER_MS, readRoster } from '../routing/directory.js'

export interface StoredKind {
  readonly app: string
  readonly kind: string
  readonly groups: number
}

export async function readKinds(db: Holdfast, apps: readonly string[]): Promise<(StoredKind & KindRow)[]> {
  const ofApp = async (app: string) =>
    [...(await readRoster(db, app)).kinds].map(([kind, row]) => ({ app, kind, ...row }))
  return (await Promise.all(apps.map(ofApp))).flat()
}

/** `seenMs`: the age of its last report at `nowMs`. */
export async function readHosts(db: Holdfast, apps: readonly string[], nowMs: number) {
  const ofApp = async (app: string) => {
    return [...(await readRoster(db, app)).hosts].map(([host, { writtenMs, residents, ...row }]) => {
      const seenMs = Math.max(0, nowMs - writtenMs)
      return { app, host, up: seenMs <= GONE_AFTER_MS, seenMs, entities: residents, ...row }
    })
  }
  return (await Promise.all(apps.map(ofApp))).flat()
}

export function groupsOf({ app, kind, groups }: StoredKind): GroupKey[] {
  return Array.from({ length: groups }, (_, number) => [app, kind, number])
}

export function readHeads(db: Holdfast, kind: StoredKind): Promise<(Head | undefined)[]> {
  return db.getMany<Head>(groupsOf(kind).map(keys.head))
}

/** The names of the apps that hosts have opened. */
export async function readApps(db: Holdfast): Promise<string[]> {
  const names: string[] = []
  for await (const { key } of db.scan({ prefix: keys.apps(), keysOnly: true })) names.push((key as RowKey)[1] as string)
  return names
}

/** The ids of the entities of a kind, or of the parked ones, group by group; `after` continues behind one. */
export async function* entityIds(
  db: Holdfast,
  kind: StoredKind,
  index: 'all' | 'parked',
  after?: string,
): AsyncGenerator<string> {
  const first = after === undefined ? 0 : groupNumber(after, kind.groups)
  for (const group of groupsOf(kind).slice(first)) {
    const prefix = keys.index(group, index)
    const start = after !== undefined && group[2] === first ? [...prefix, after, null] : prefix
    for await (const { key } of db.scan({ start, end: [...prefix, 0], keysOnly: true }))
      yield (key as RowKey)[2] as string
  }
}
