import { afterAll, beforeAll, expect, it } from 'vitest'
import { type App, createApp, fn } from '../../src/app/index.js'
import { connect } from '../../src/client/index.js'
import { type LocalCluster, startLocalCluster } from '../../src/testing/index.js'
import { List } from '../app/runtime/entities/fixtures.js'
import { MARKER, rowsWith } from '../app/runtime/erasure/search.js'
import { CliHarness } from './harness.js'

const echo = fn('echo', { shards: 2 }, (_, text: string) => text)
let cluster: LocalCluster
let app: App
beforeAll(async () => {
  cluster = await startLocalCluster({ nodes: 1 })
  app = await createApp(cluster.db, { name: 'shop', modules: [List, echo], timeout: '1m' })
})
afterAll(async () => {
  await app.close()
  await cluster.stop()
})

const cli = new CliHarness((options) => connect({ ...options, endpoints: cluster.endpoints }))
const holdfast = (line: string) => cli.run([...line.split(' '), '--timeout', '60000'])

it('holdfast entity erase-history removes a deleted entity', async () => {
  await app.entity(List, MARKER).add(1)
  await holdfast(`entity delete list/${MARKER}`)
  expect((await holdfast(`entity erase-history list/${MARKER}`)).out).toBe('erased\n')
  expect(await rowsWith(cluster.db)).toEqual([])
})

it('holdfast workflow delete deletes one run, or all with a label', async () => {
  for (const id of 'abc') await app.invoke(echo, MARKER, { id, labels: { user: 'ann' } })
  expect((await holdfast('workflow delete echo/a')).out).toBe('deleted\n')
  expect((await holdfast('workflow delete echo/a')).exit).toBe(1)
  expect((await holdfast('workflow delete echo --all')).err).toContain('cannot be undone')
  expect((await holdfast('workflow delete echo --all --label user=ann')).out).toBe('2 deleted\n')
  expect(await rowsWith(cluster.db)).toEqual([])
})

it('holdfast app delete needs a confirmation, and stopped hosts', async () => {
  const host = await createApp(cluster.db, { name: 'preview', modules: [List] })
  expect((await holdfast('app delete preview')).err).toContain('pass --yes')
  expect((await holdfast('app delete preview --yes')).err).toContain('still run by')
  await host.close()
  expect((await holdfast('app delete preview --yes')).out).toBe('deleted preview\n')
  expect((await holdfast('app delete preview --yes')).exit).toBe(1)
  expect(await rowsWith(cluster.db, 'preview')).toEqual([])
})
