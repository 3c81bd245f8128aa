import { afterAll, beforeAll, expect, it } from 'vitest'
import { expose, fn, graph } from '../../../src/app/index.js'
import { digest, digestOf, KiB, MiB, produce, textOf } from '../../app/runtime/graphs/large-fixtures.js'
import { TlsFixture } from './fixture.js'

const INPUTS = '[["$app","app",null,"values","size",*]]'
const fixture = new TlsFixture()
const report = graph('report', { shards: 1 }, (w, length: number) => {
  const text = w.run(produce, length)
  w.run(digest, text)
  return text
})
const size = fn('size', { shards: 1 }, (_, text: string) => text.length)
let host: Awaited<ReturnType<TlsFixture['open']>>

beforeAll(async () => {
  await fixture.start(1, {
    ann: ['call:app/*', 'view:app/*'],
    uploader: ['call:app/*', 'view:app/*', `read:${INPUTS}`, `write:${INPUTS}`],
    writer: ['read:["files",*]', 'write:["files",*]'],
    reader: ['read:["files",*]'],
  })
  const db = await fixture.as('host-app')
  host = await fixture.open(db, {
    modules: [report, size],
    http: '127.0.0.1:0',
    expose: [expose(report, { operations: ['result'], authorize: 'everybody', sharedWith: 'everybody' })],
  })
  await fixture.open(db, { modules: [produce, digest] })
  await host.invoke(report, 2 * MiB, { id: 'done' })
})
afterAll(() => fixture.clear())

it('a caller that cannot read the store gets a result of the largest size', async () => {
  const app = await fixture.open(await fixture.as('user-ann'))
  const length = 32 * MiB - 5
  expect(digestOf(await app.invoke(report, length))).toBe(digestOf(textOf(length)))
})

it('the HTTP route returns a large result', async () => {
  const { body } = await fixture.https('user-ann', `${host.url}/-/runs/report/done/result`)
  expect(digestOf(JSON.parse(body))).toBe(digestOf(textOf(2 * MiB)))
})

it.each(['describe', 'history'])('holdfast workflow %s shows the size of a large value', async (command) => {
  const { out } = await fixture.cli('user-root', `workflow ${command} report/done --app app`)
  expect(out).toContain('(large value: 2.0 MiB)')
})

it('an input above 512 KiB needs the permission that the error names', async () => {
  const ann = await fixture.open(await fixture.as('user-ann'))
  expect(await ann.invoke(size, textOf(200 * KiB))).toBe(200 * KiB)
  await expect(ann.start(size, textOf(MiB))).rejects.toThrow(`grant write:${INPUTS}`)
  const uploader = await fixture.open(await fixture.as('user-uploader'))
  expect(await uploader.invoke(size, textOf(3 * MiB))).toBe(3 * MiB)
})

it('a bucket needs only the permissions for its prefix', async () => {
  const files = (await fixture.as('user-writer')).bucket(['files'])
  const readOnly = (await fixture.as('user-reader')).bucket(['files'])
  await files.put('k', textOf(3 * MiB))
  expect(digestOf(await readOnly.get('k'))).toBe(digestOf(textOf(3 * MiB)))
  await expect(readOnly.put('k', textOf(MiB))).rejects.toMatchObject({ code: 'PERMISSION_DENIED' })
  await files.delete('k')
  await files.sweep()
  expect(await readOnly.sweep({ dryRun: true })).toEqual({ deleted: 0 })
})
