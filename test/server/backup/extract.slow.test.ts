import { expect, it } from 'vitest'
import { entryOf } from '../../../src/client/data/entries.js'
import { storedSpan } from '../../../src/client/scans/spans.js'
import { randomBelow } from '../../../src/common/base/ports.js'
import { BackupExtract } from '../../../src/server/backup/extract.js'
import { planRestore } from '../../../src/server/backup/restore.js'
import { SeededRandom } from '../../../src/testing/simulator/world/random.js'
import { startCluster } from '../../sim/recovery/backup-fixture.js'

const KEYS = ['a/1', 'a/2', 'a/é', 'b/1', 'c/1', 'n/1', 'z/1', 'z/2']
const PREFIXES = ['z/', 'a/', 'c/']

it('has the selected rows as of any write, from full, incremental and continuous backups', async () => {
  const { cluster, db, backups, snapshot, follow } = await startCluster()
  const random = new SeededRandom(7)
  const model = new Map<string, number>()
  const points: { version: number; rows: unknown[] }[] = []
  await snapshot()
  for (let write = 1; write <= 60; write++) {
    const key = KEYS[randomBelow(random, KEYS.length)]!
    const isDelete = model.has(key) && randomBelow(random, 2) === 0
    const { version } = await cluster.run(() => (isDelete ? db.delete(key) : db.put(key, write)))
    if (isDelete) model.delete(key)
    else model.set(key, write)
    if (write % 7 === 0)
      points.push({ version, rows: [...model].filter(([key]) => PREFIXES.includes(key.slice(0, 2))).sort() })
    if (write % 15 === 0) await follow()
    if (write === 30) await snapshot()
  }
  const repository = backups.store.snapshotRepository()
  for (const { version, rows } of points) {
    const { steps } = await planRestore(repository, { version })
    await BackupExtract.with(repository, steps, async (extract) => {
      await extract.load(PREFIXES.map((prefix) => storedSpan({ prefix })))
      const found = []
      for await (const row of extract.scan(storedSpan({}))) found.push(entryOf(row, {}))
      expect(found.map(({ key, value }) => [key, value])).toEqual(rows)
    })
  }
})
