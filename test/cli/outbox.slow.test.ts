import { afterAll, beforeAll, expect, it } from 'vitest'
import { type App, consumer, createApp, entity } from '../../src/app/index.js'
import { connect } from '../../src/client/index.js'
import { type LocalCluster, startLocalCluster } from '../../src/testing/index.js'
import { List } from '../app/runtime/entities/fixtures.js'
import { CliHarness } from './harness.js'

const Room = entity(
  'room',
  { shards: 1, initialState: () => ({}), events: {} },
  { commands: { post: (ctx, to: string) => ctx.send(List, to).add('hello') } },
)

let cluster: LocalCluster
let app: App
beforeAll(async () => {
  cluster = await startLocalCluster()
  app = await createApp(cluster.db, { name: 'chat', modules: [Room], timeout: '1m' })
})
afterAll(async () => {
  await app.close()
  await cluster.stop()
})

const cli = new CliHarness((options) => connect({ ...options, endpoints: cluster.endpoints }))
const holdfast = (line: string) => cli.run([...line.split(' '), '--timeout', '60000'])

it('holdfast outbox lists and discards the messages of a deleted entity', async () => {
  for (const to of ['a', 'b']) await app.entity(Room, 'lobby').post(to)
  await app.deleteEntity(Room, 'lobby')
  expect((await holdfast('outbox list')).out).toMatch(
    /^room\/lobby#1.0 .* add to list\/a\nroom\/lobby#2.0 .*list\/b\n$/,
  )
  expect((await holdfast('outbox discard room/lobby list/a')).out).toBe('discarded 1\n')
  expect(JSON.parse((await holdfast('outbox list room/lobby --json')).out)).toMatchObject({ to: 'b', args: ['hello'] })
})

it('holdfast consumer deletes a consumer once no host runs it', async () => {
  const notes = consumer('notes', { source: Room }, () => {})
  const host = await createApp(cluster.db, { name: 'chat', consumers: [notes] })
  expect(await holdfast('consumer delete notes')).toMatchObject({
    exit: 5,
    err: expect.stringContaining('still run by'),
  })
  await host.close()
  expect((await holdfast('consumer delete notes')).out).toBe('deleted\n')
  expect((await holdfast('consumer list')).out).not.toContain('notes')
  expect((await holdfast('consumer delete notes --app chat')).exit).toBe(1)
})
