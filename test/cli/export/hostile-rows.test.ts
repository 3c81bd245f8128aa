// An app's code can write the rows of its types, from which tools and runners learn how many shards to read.
import { describe, expect, it } from 'vitest'
import { findSources, openExport } from '../../../cli/export/sources.js'
import { logSpansOf } from '../../../cli/restore/entities.js'
import { type EntityTypeRow, keys } from '../../../src/app/model/entity/rows.js'
import { encode } from '../../../src/app/model/entity/values/values.js'
import { readConsumer } from '../../../src/app/runtime/storage/inspect/consumers.js'
import { encodeKey } from '../../../src/client/data/keys.js'
import type { Holdfast } from '../../../src/client/index.js'
import { APP_FORMAT } from '../../../src/common/base/library.js'
import type { BackupExtract } from '../../../src/server/backup/extract.js'
import { simulate } from '../../../src/testing/index.js'

const APP = 'crm'
const TYPE: EntityTypeRow = { category: 'entity', shards: 1, schemaVersion: 1, members: [] }
const MALFORMED = { code: 'DATA_LOSS', message: expect.stringContaining('customer') }

function readWithRow(row: unknown, read: (db: Holdfast) => Promise<unknown>): Promise<void> {
  const sim = simulate({ seed: 1, nodes: 1, faults: 'none' })
  return sim.run(async () => {
    await sim.db.put(keys.apps(APP), null)
    await sim.db.put(keys.entityTypes(APP, 'customer'), row)
    await read(sim.db)
  })
}

const startExport = async (db: Holdfast) => findSources(db, await openExport(db, { app: APP }), { app: APP })

describe.each([2 ** 40, 'many'])('a type with %s shards', (shards) => {
  const row = { ...TYPE, shards }

  it('is refused by an export', () =>
    readWithRow(row, (db) => expect(startExport(db)).rejects.toMatchObject(MALFORMED)))

  it('is refused as the source of a consumer', () => {
    const consumer = { ...TYPE, app: APP, type: 'reports', source: 'customer' }
    return readWithRow(row, (db) => expect(readConsumer(db, consumer)).rejects.toMatchObject(MALFORMED))
  })

  it('is refused in a backup', async () => {
    const extract = { get: async () => ({ value: encode(row) }) } as unknown as BackupExtract
    await expect(logSpansOf(extract, { app: APP, type: 'customer', idPrefix: '' })).rejects.toMatchObject(MALFORMED)
  })
})

describe('an app in a later format', () => {
  const REFUSAL = /the app crm has format .*upgrade Holdfast/

  it('is refused by an export', () =>
    readWithRow(TYPE, async (db) => {
      await db.put(keys.format(APP), APP_FORMAT + 1)
      await expect(startExport(db)).rejects.toThrow(REFUSAL)
    }))

  it('is refused in a backup', async () => {
    const get = async (key: string) => ({ value: encode(key === encodeKey(keys.format(APP)) ? APP_FORMAT + 1 : TYPE) })
    const extract = { get } as unknown as BackupExtract
    await expect(logSpansOf(extract, { app: APP, type: 'customer', idPrefix: '' })).rejects.toThrow(REFUSAL)
  })
})

it('an export names a type whose category it does not know', () =>
  readWithRow({ ...TYPE, category: 'constructor' }, (db) => expect(startExport(db)).rejects.toThrow(/customer/)))
