import { generationRow, parseRowKey, rowsKey } from '../../src/app/model/entity/collections/rows.js'
import { shardNumber } from '../../src/app/model/entity/rows.js'
import type { StoredEntityType } from '../../src/app/runtime/storage/inspect/lists.js'
import { inChunks } from '../../src/client/tables/reads.js'
import type { Snapshot } from '../../src/client/transactions/types.js'
import type { Version } from '../../src/common/base/ids.js'
import { versionMs } from '../../src/common/base/version.js'
import type { ExportLine } from './types.js'

const CHUNK_ROWS = 500

/** Reads one collection of all entities with one scan. It leaves out the rows that only wait for a purge or a sweep. */
export async function* collectionLines(
  snapshot: Snapshot,
  { app, type, shards }: StoredEntityType,
  name: string,
): AsyncGenerator<ExportLine> {
  const timeMs = versionMs(snapshot.version as Version)
  const generationKeyOf = (id: string) =>
    generationRow({ shard: { app, type, number: shardNumber(id, shards) }, id }, name, null).key
  // A nested tuple sorts after all ids.
  const span = { start: rowsKey({ app, type }, name), end: rowsKey({ app, type }, name, []) }
  for await (const chunk of inChunks(snapshot.scan<{ $expiresAt?: number }>(span), CHUNK_ROWS)) {
    const rows = chunk.map(({ key, value }) => ({ ...parseRowKey(key), row: value }))
    const ids = [...new Set(rows.map(({ id }) => id))]
    const found = await snapshot.getMany<number>(ids.map(generationKeyOf))
    const generations = new Map(ids.map((id, at) => [id, found[at]]))
    for (const { id, generation, row } of rows) {
      const isOverdue = row.$expiresAt !== undefined && row.$expiresAt <= timeMs
      if (generation === generations.get(id) && !isOverdue) yield ['rows', { id, row }]
    }
  }
}
