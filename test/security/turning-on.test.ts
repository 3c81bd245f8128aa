import { afterAll, expect, it } from 'vitest'
import type { OpenOptions } from '../../src/app/index.js'
import type { Holdfast } from '../../src/client/index.js'
import type { NodeOptions } from '../../src/server/index.js'
import { eventually, serving } from '../server/support.js'
import { Box, DEADLINE_MS, Stage } from './stage.js'

const USERS = { ann: ['read:*', 'write:*', 'call:app/box'] }
const BOXES = ['a', 'b', 'c', 'd']
const stage = new Stage()
afterAll(() => stage.clear())

type Opened = Awaited<ReturnType<Stage['open']>>

it('a plain cluster gets TLS in three steps, and no call fails or runs twice', async () => {
  await Promise.all([stage.cluster(3), stage.certify(USERS)])
  const host = async (db: Promise<Holdfast>, options: Partial<OpenOptions> = {}) =>
    stage.open(await db, { runs: [Box], http: '127.0.0.1:0', ...options })
  const hosts = [await host(stage.connect(stage.nodes)), await host(stage.connect(stage.nodes))]
  let db = await stage.connect(stage.nodes)
  let app: Opened = await stage.open(db)

  let [rounds, isOver] = [0, false]
  const load = (async () => {
    while (!isOver) {
      const boxes = BOXES.map(async (id) => (await app.entity(Box, id).add())[0])
      const counts = await Promise.all([db.add('n', 1, { deadlineMs: DEADLINE_MS }), ...boxes])
      expect(new Set(counts)).toEqual(new Set([++rounds]))
    }
  })()
  const goesOn = (from = rounds) => Promise.race([load, eventually(() => rounds > from + 2)])
  const restartNodes = async (options: Partial<NodeOptions>) => {
    for (const node of stage.nodes) {
      await node.stop()
      await node.start({ certs: stage.certs('node-all'), ...options })
      await serving(stage.root ?? db, { nodes: 3, ranges: 2 })
      await goesOn()
    }
  }
  const restartHosts = async (options: Partial<OpenOptions>) => {
    for (const at of hosts.keys()) {
      await hosts[at]!.close()
      hosts[at] = await host(stage.as('host-app'), options)
      await goesOn()
    }
  }
  const postPlain = async () => {
    const response = await fetch(`${hosts[0]!.url!.replace('https', 'http')}/box/front/add`, { method: 'POST' })
    return response.ok ? response.json() : response.status
  }

  await restartNodes({ insecure: true })

  await stage.makeUsers(USERS)
  const ann = await stage.as('user-ann')
  const plainApp = app
  db = ann
  app = await stage.open(ann, { insecure: true })
  await goesOn()
  await restartHosts({ insecure: true })
  expect([await postPlain(), await plainApp.entity(Box, 'front').add()]).toEqual([
    [1, null],
    [2, null],
  ])
  await restartHosts({})
  app = await stage.open(ann)

  await restartNodes({})
  isOver = true
  await load
  const { nodes } = await serving(stage.root, { nodes: 3, ranges: 2 })
  expect(JSON.stringify(nodes)).not.toContain('insecure')
  expect(await eventually(async () => postPlain().then((status) => status !== 503 && status))).toBe(401)
})
