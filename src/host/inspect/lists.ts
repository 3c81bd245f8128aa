import type { Holdfast } from '../../client/types.js'
import { keys, type RowKey } from '../../entity/rows.js'

/** The names of the apps that hosts have opened. */
export async function readApps(db: Holdfast): Promise<string[]> {
  const names: string[] = []
  for await (const { key } of db.scan({ prefix: keys.apps(), keysOnly: true })) names.push((key as RowKey)[1] as string)
  return names
}

/** The ids of the entities of a kind, or of the parked ones, group by group. */
export async function* entityIds(
  db: Holdfast,
  { app, kind, groups }: { readonly app: string; readonly kind: string; readonly groups: number },
  index: 'all' | 'parked',
): AsyncGenerator<string> {
  for (let group = 0; group < groups; group++) {
    const prefix = keys.index([app, kind, group], index)
    for await (const { key } of db.scan({ prefix, keysOnly: true })) yield (key as RowKey)[2] as string
  }
}
