// Whatever exports, restores, checks, copies, rebuilds or erases an entity includes its rows, or refuses.
import { readFile, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import { type App, createApp, deleteApp } from '../../../src/app/index.js'
import { keys, type RowKey } from '../../../src/app/model/entity/rows.js'
import { connect, type Holdfast } from '../../../src/client/index.js'
import { APP_FORMAT } from '../../../src/common/base/library.js'
import { toLeveledLogger } from '../../../src/common/base/logger.js'
import { silentLogger } from '../../../src/common/base/ports.js'
import { startConsole } from '../../../src/platform/console/console.js'
import { restoreNode } from '../../../src/server/offline/restore.js'
import { ServerFixture } from '../../server/support.js'
import { WAIT } from '../../support/wait.js'
import { CliHarness } from '../harness.js'
import { countTraces, Ledger, readLedger } from './ledger.js'

const fixture = new ServerFixture()
const HOST = { modules: [Ledger], timeout: '1m', watchdogTimeout: 0, logger: toLeveledLogger(silentLogger) } as const
let db: Holdfast
let app: App
let cli: CliHarness
let folder: string
beforeAll(async () => {
  const nodes = await fixture.cluster(1)
  db = await fixture.connect(nodes)
  app = await createApp(db, { name: 'books', ...HOST })
  cli = new CliHarness((options) => connect({ ...options, endpoints: [nodes[0]!.client] }))
  folder = await fixture.folder()
})
afterAll(async () => {
  await app.close()
  await fixture.clear()
})

const holdfast = (line: string) => cli.run(line.split(' '))
async function succeeds(line: string) {
  const result = await holdfast(line)
  expect(result.exit, `${line}\n${result.out}${result.err}`).toBe(0)
  return result
}
const backUp = (id: string) => succeeds(`backup create ${join(folder, id)} --backup-key none`)
const restoreData = (id: string, flags = '') =>
  `backup restore-data ${join(folder, id)} --backup-key none --entities ledger/${id} ${flags}`.trim()

let ledgers = 0
/** Returns a ledger with rows and a count, and its revision. */
async function newLedger(host = app) {
  const id = `l${1000 + ++ledgers}`
  const texts = [`${id}-jam`, `${id}-tea`]
  const ledger = host.entity(Ledger, id)
  await ledger.note(texts)
  await ledger.count()
  const { revision } = await ledger.stateAt()
  return { id, ledger, texts, revision, whole: { count: 1, lines: texts, seen: texts } }
}
type Sample = Awaited<ReturnType<typeof newLedger>>

async function exported(id: string, name: string): Promise<unknown[]> {
  const path = join(folder, `export-${id}-${name}`)
  await succeeds(`export --app books -o ${path}`)
  const lines = (await readFile(join(path, `rows/ledger.${name}.jsonl`), 'utf8')).split('\n').filter(Boolean)
  return lines.map((line) => JSON.parse(line) as { id: string }).filter((line) => line.id === id)
}

describe('a ledger is whole after', () => {
  it.each<[string, (sample: Sample) => Promise<unknown>]>([
    ['entity rebuild', ({ id }) => succeeds(`entity rebuild ledger/${id}`)],
    ['entity erase-history', ({ id }) => succeeds(`entity erase-history ledger/${id}`)],
    [
      'entity delete and entity restore',
      async ({ id }) => {
        await succeeds(`entity delete ledger/${id}`)
        await succeeds(`entity restore ledger/${id}`)
      },
    ],
    [
      'entity restore of a revision with the same rows',
      async ({ id, ledger, revision }) => {
        await ledger.count()
        await succeeds(`entity restore ledger/${id} --revision ${revision}`)
      },
    ],
    [
      'entity restore over a new entity with the same id',
      async ({ id, ledger, revision }) => {
        await app.deleteEntity(Ledger, id)
        await ledger.note(['other'])
        await succeeds(`entity restore ledger/${id} --revision ${revision}`)
      },
    ],
    [
      'backup restore-data, which finds it unchanged',
      async ({ id }) => {
        await backUp(id)
        expect((await succeeds(restoreData(id))).out).toContain('1 unchanged')
      },
    ],
    [
      'backup restore-data, once nothing is left of it, and again',
      async ({ id }) => {
        await backUp(id)
        await app.deleteEntity(Ledger, id)
        await app.eraseHistory(Ledger, id)
        expect((await succeeds(restoreData(id, '--include-erased --dry-run'))).out).toContain('1 restored')
        expect(await countTraces(db, `${id}-`)).toBe(0)
        expect((await succeeds(restoreData(id, '--include-erased'))).out).toContain('1 restored')
        expect((await succeeds(restoreData(id, '--include-erased'))).out).toContain('1 unchanged')
      },
    ],
    [
      'backup restore-data --overwrite, if only its rows have changed',
      async ({ id, ledger }) => {
        await backUp(id)
        await ledger.note(['later'])
        expect(await holdfast(restoreData(id))).toMatchObject({ exit: 1, out: expect.stringContaining('other rows') })
        expect((await succeeds(restoreData(id, '--overwrite'))).out).toContain('1 overwritten')
      },
    ],
    [
      'entity restore, which undoes backup restore-data --overwrite',
      async ({ id, ledger, revision, whole }) => {
        await backUp(id)
        await ledger.note([`${id}-zest`])
        await succeeds(restoreData(id, '--overwrite'))
        await succeeds(`entity restore ledger/${id} --revision ${revision + 1}`)
        whole.lines.push(`${id}-zest`)
      },
    ],
  ])('%s', async (_, run) => {
    const sample = await newLedger()
    const { id, ledger, whole } = sample
    await run(sample)
    expect(await readLedger(app, id)).toEqual(whole)
    await ledger.note(['zzz'])
    expect((await readLedger(app, id)).lines).toEqual([...whole.lines, 'zzz'])
    await succeeds('app check books')
  })
})

describe('entity restore, if the rows have changed since,', () => {
  it('refuses, and with --state-only leaves them', async () => {
    const { id, ledger, texts, revision } = await newLedger()
    await ledger.note(['zzz'])
    await ledger.count()
    const later = { lines: [...texts, 'zzz'], seen: [...texts, 'zzz'] }
    expect((await holdfast(`entity restore ledger/${id} --revision ${revision}`)).err).toMatch(
      /rows have changed.*--state-only/,
    )
    expect(await readLedger(app, id)).toEqual({ count: 2, ...later })
    await succeeds(`entity restore ledger/${id} --revision ${revision} --state-only`)
    expect(await readLedger(app, id)).toEqual({ count: 1, ...later })
  })
})

describe('backup restore-data', () => {
  it('copies more rows than one request holds', async () => {
    const { id, ledger } = await newLedger()
    await ledger.fill(0, 1_200)
    await backUp(id)
    const before = await readLedger(app, id)
    await ledger.unfill(7)
    await succeeds(restoreData(id, '--overwrite'))
    expect(await readLedger(app, id)).toEqual(before)
    await app.deleteEntity(Ledger, id)
    await app.eraseHistory(Ledger, id)
    expect(await countTraces(db, 'secret-')).toBe(0)
  })

  it('removes the rows of an entity that had none', async () => {
    await app.entity(Ledger, 'bare').count()
    await backUp('bare')
    await app.entity(Ledger, 'bare').note(['later'])
    await succeeds(restoreData('bare', '--overwrite'))
    expect(await readLedger(app, 'bare')).toEqual({ count: 1, lines: [], seen: [] })
    await succeeds('app check books')
  })
})

describe('the rows of the present entity alone are shown by', () => {
  let sample: Sample
  beforeAll(async () => {
    const id = `l${1001 + ledgers}`
    await app.entity(Ledger, id).note(['earlier'])
    await app.deleteEntity(Ledger, id)
    sample = await newLedger()
  })

  it('export --app', async () => {
    const { id, texts } = sample
    expect(await exported(id, 'lines')).toEqual(texts.map((text, at) => ({ id, row: { text, seq: at + 1 } })))
    expect(await exported(id, 'seen')).toMatchObject(texts.map((text) => ({ id, row: { text } })))
  })

  it('index scan and index count', async () => {
    const { id, texts } = sample
    expect((await succeeds('index list ledger')).out).toMatch(/ledger\/lines +\$id,seq .*collection/)
    expect((await succeeds(`index scan ledger/lines --prefix ["${id}"]`)).json).toMatchObject(
      texts.map((text) => ({ text })),
    )
    expect((await succeeds(`index count ledger/seen --prefix ["${id}"]`)).out).toBe('2\n')
    expect((await holdfast('index scan ledger/lines')).err).toMatch(/begin with the entity's id/)
    expect((await holdfast('index drop ledger/lines')).err).toMatch(/is a collection/)
  })

  it('the console', async () => {
    const running = await startConsole({ db, open: (name) => createApp(db, { name }) }, '127.0.0.1:0')
    onTestFinished(() => running.close())
    const follow = async (url: string, text: string) => {
      const page = await (await fetch(new URL(url, running.url))).text()
      return new RegExp(`href="([^"]*)">${text}<`).exec(page)![1]!.replaceAll(/&(amp|#38);/g, '&')
    }
    const entityUrl = await follow(await follow('/entities', 'ledger'), sample.id)
    const page = await (await fetch(new URL(await follow(entityUrl, 'lines'), running.url))).text()
    for (const text of sample.texts) expect(page).toContain(text)
    expect(page).not.toContain('earlier')
  })
})

describe('app check finds', () => {
  const has = (key: RowKey, ...parts: string[]) => parts.every((part) => key.flat().some((each) => each === part))
  const isInQueue = (key: RowKey) => String(key).includes(':rows:')

  it.each<[string, RegExp, (key: RowKey) => boolean]>([
    ['rows without a generation', /belong to no generation/, (key) => has(key, 'generations', 'lines')],
    ['a deadline without a queue entry', /will never expire/, (key) => key.length === 1 && isInQueue(key)],
    ['a queue of which readers do not know', /next deadline/, (key) => key.length > 1 && isInQueue(key)],
    ['dropped rows without a marker', /belong to no generation/, (key) => has(key, 'droppedRows')],
  ])('%s', async (what, problem, isLost) => {
    const { id } = await newLedger()
    if (what.startsWith('dropped')) await app.deleteEntity(Ledger, id)
    const all = await Array.fromAsync(db.scan<Uint8Array>({ includeInternal: true, keyType: 'tuple', raw: true }))
    const lost = all.filter(({ key }) => has(key as RowKey, id) && isLost(key as RowKey))
    await db.batch(lost.map(({ key }) => ({ delete: key })))
    const { exit, out } = await holdfast('app check books')
    for (const { key, value } of lost) await db.put(key, value, { raw: true, codec: 'msgpack' })
    expect({ exit, out }).toEqual({ exit: 1, out: expect.stringMatching(problem) })
  })
})

it('app check refuses an app of a later format, whose data it may not know', async () => {
  await (await createApp(db, { name: 'later', ...HOST })).close()
  await db.put(keys.format('later'), APP_FORMAT + 1, { codec: 'msgpack' })
  expect((await holdfast('app check later')).err).toContain('upgrade Holdfast')
  await deleteApp(db, 'later')
})

it('a cluster that is restored from a backup has the rows', async () => {
  const { id, whole } = await newLedger()
  await backUp(id)
  const [node] = await fixture.cluster(1)
  await node!.stop({ drain: false })
  await rm(node!.directory, { recursive: true })
  await restoreNode({ location: join(folder, id), backupKey: 'none', dataDir: node!.directory, peers: [node!.peer] })
  await node!.start({ join: [] })
  const copy = await createApp(await fixture.connect([node!]), { name: 'books', ...HOST })
  onTestFinished(() => copy.close())
  expect(await readLedger(copy, id)).toEqual(whole)
})

it('deleting the app leaves no row', async () => {
  const other = await createApp(db, { name: 'other', ...HOST })
  const { id } = await newLedger(other)
  await other.close()
  expect(await countTraces(db, `${id}-`)).toBeGreaterThan(0)
  await vi.waitFor(() => deleteApp(db, 'other'), WAIT)
  expect(await countTraces(db, id)).toBe(0)
})
