// Follows the advice of the command line tool from a problem to its repair.
import { afterAll, afterEach, beforeAll, expect, it } from 'vitest'
import { Table } from '../../docs/snippets/realtime/table.js'
import { createApp, type RunningApp } from '../../src/app/index.js'
import { leasesOf } from '../../src/app/runtime/host/app.js'
import { connect } from '../../src/client/index.js'
import { toLeveledLogger } from '../../src/common/base/logger.js'
import { silentLogger } from '../../src/common/base/ports.js'
import { type LocalCluster, startLocalCluster } from '../../src/testing/index.js'
import { bugs, exportAll, exportRoom, Room, upload } from '../platform/console/chat.js'
import { CliHarness } from './harness.js'

let cluster: LocalCluster
let app: RunningApp
beforeAll(async () => {
  cluster = await startLocalCluster({ nodes: 1 })
  app = await createApp(cluster.db, {
    name: 'chat',
    modules: [Room, Table, upload, exportRoom, exportAll],
    timeout: '1m',
    watchdogTimeout: 0,
    logger: toLeveledLogger(silentLogger),
  })
})
afterEach(() => {
  bugs.isFixed = false
})
afterAll(async () => {
  await app.close()
  await cluster.stop()
})

const cli = new CliHarness((options) => connect({ ...options, endpoints: cluster.endpoints }))
const holdfast = (line: string) => cli.run([...line.split(' '), '--timeout', '1m'])

it('leads from the list of apps to every failing timer, its stack trace and its retry', async () => {
  for (const id of ['a', 'b']) await app.entity(Room, id).remind()
  await app.entity(Room, 'healthy').post('hi')
  await expect.poll(async () => (await holdfast('app list')).out).toContain('2 entities with failing timers')
  const [, list] = /failing timers\n.*\n +see: holdfast (.*)/.exec((await holdfast('app list')).out)!
  const cause = 'the timer digest keeps failing: TypeError: the digest has no author'
  expect((await holdfast(list!)).out.trim().split('\n').sort()).toEqual([`room/a  ${cause}`, `room/b  ${cause}`])
  for (const command of ['get', 'history'])
    expect((await holdfast(`entity ${command} room/a`)).err).toMatch(new RegExp(`^${cause}\n +at .*chat`))
  expect((await holdfast('entity resume room/a')).out).toBe('resumed\n')
  bugs.isFixed = true
  for (const id of ['a', 'b']) await holdfast(`entity resume room/${id}`)
  await expect.poll(() => holdfast(list!)).toMatchObject({ exit: 0, out: '' })
})

it('shows who is present in an entity, and when they connected', async () => {
  const address = { type: 'table', id: 'a' }
  await app.entity(Table, 'a').open()
  leasesOf(app).acquire(address, { caller: 'ann', isResponsive: () => true, onRefused() {} })
  await expect.poll(async () => (await holdfast('entity get table/a')).err).toContain('present: ann')
  expect((await holdfast('entity history table/a')).out).toContain('ann connected')
})

it('leads from a stuck run to the descendant whose step can be completed', async () => {
  await holdfast('invoke export-all ["lobby"] --id all')
  const { out, err } = await holdfast('workflow describe export-all/all')
  expect(out).toMatch(/export-room +map +child stuck/)
  const [, child] = /holdfast workflow describe '(.*)'/.exec(err)!
  expect((await holdfast(`workflow describe ${child}`)).err).toContain('retry, override or complete')
  await holdfast(`workflow complete ${child} upload 1`)
  await expect.poll(async () => (await holdfast('workflow result export-all/all')).out).toBe('[1]\n')
})
