// A deletion frees a run's id. Whatever was authorized for that run must not reach the next one, of another caller.
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest'
import { WebSocket } from 'ws'
import { expose, fn, type RunningApp, workflow } from '../../../../src/app/index.js'
import { Shard } from '../../../../src/app/runtime/owner/shard.js'
import { connect } from '../../../../src/browser/index.js'
import { storeOf } from '../../../../src/browser/view-store.js'
import { type LocalCluster, startLocalCluster } from '../../../../src/testing/index.js'
import { take } from '../../runtime/entities/fixtures.js'
import { type Answer, Visitor } from '../admission/visitor.js'
import { openApp } from '../fixtures.js'
import { TAB_PARTS, tab } from './tab.js'

const render = fn('render', { shards: 1 }, ({ write }, text: string) => void write(text))
const report = workflow('report', { shards: 1 }, (ctx, id: string) => ctx.child(render, 'by Eve', { id }))
const drafts = workflow('drafts', { shards: 1 }, async (ctx, id: string) => {
  for (const text of ['first', 'second']) await ctx.child(render, text, { id, reuseId: 'ifEnded' })
})
const OPERATIONS = ['result', 'output', 'describe', 'history', 'journal', 'cancel', 'terminate', 'retry'] as const

let cluster: LocalCluster
let app: RunningApp

beforeAll(async () => {
  cluster = await startLocalCluster({ nodes: 1 })
  app = await openApp(cluster, { modules: [tab, render, report, drafts] })
})
afterAll(async () => {
  await app.close()
  await cluster.stop()
})

/** Eve's gateway hosts nothing, so its requests travel to the host. */
async function visitAsEve(whileAuthorizing = async () => {}): Promise<Visitor> {
  async function authorize() {
    await whileAuthorizing()
    return true
  }
  const gateway = await openApp(cluster, {
    http: '127.0.0.1:0',
    authenticate: () => 'eve',
    expose: [
      expose(tab, { ...TAB_PARTS, operations: ['start', ...OPERATIONS], authorize }),
      expose(report, { operations: ['output'], authorize: 'everybody' }),
      expose(drafts, { operations: ['output'], authorize: 'everybody' }),
    ],
  })
  onTestFinished(() => gateway.close())
  return new Visitor(gateway.url!)
}

type Case = [title: string, request: (eve: Visitor, id: string) => Promise<Answer>]

const http = (method: string, path: string, body?: string): Case => [
  `${method} ID${path}`,
  (eve, id) => eve.ask(method, `/-/runs/tab/${id}${path}`, body),
]
const stream = (path: string): Case => [`a stream of ID${path}`, (eve, id) => eve.stream(`/-/runs/tab/${id}${path}`)]
const socket = (op: string, fields = {}): Case => [
  `a socket's ${op}`,
  (eve, id) => eve.openSocket().ask(op, { type: 'tab', id, ...fields }),
]

it.each([
  ...['', '/result', '/result?wait=30s', '/history', '/journal', '/published/total'].map((path) => http('GET', path)),
  ...['/cancel', '/terminate', '/retry'].map((path) => http('POST', path)),
  http('POST', '/signals/tip', '5'),
  http('POST', '/updates/add', '5'),
  stream('/published/total'),
  stream('/output'),
  ...['result', 'output', 'cancel'].map((op) => socket(op, { args: 'null' })),
  socket('queryRun', { name: 'total' }),
  socket('watchRun', { name: 'total' }),
  socket('signal', { name: 'tip', args: '5' }),
  socket('update', { name: 'add', args: '5' }),
])('%s does not reach a run that has taken the id meanwhile', async (_, request) => {
  const id = crypto.randomUUID()
  const run = await app.start(tab, 1, { id, owner: 'eve' })
  await run.terminate()
  async function giveIdToAnn() {
    await run.delete()
    await app.start(tab, 100, { id, owner: 'ann' })
  }
  let given: Promise<void> | undefined
  const eve = await visitAsEve(() => {
    given ??= giveIdToAnn()
    return given
  })

  // A socket's change has a key from before the deletion, so it may be a retry.
  expect((await request(eve, id)).code).toMatch(/^(FINISHED|OUTCOME_UNKNOWN)$/)
  await run.signal('close', true)
  expect(await run.result()).toBe(100)
})

it.each(['ann', 'eve', null])('the link to a deleted child does not lead to a later run of %s', async (owner) => {
  const id = crypto.randomUUID()
  const parent = await app.start(report, id, { owner: 'eve' })
  await parent.result()
  const [link] = await take(1, parent.output())
  const eve = await visitAsEve()
  const follow = () => eve.stream(`/-/runs/report/${encodeURIComponent(parent.id)}/output?child=${link!.position}`)
  expect(await follow()).toMatchObject({ code: 'OK' })

  await app.getRun(render, id).delete()
  await app.invoke(render, 'a secret', { id, owner })
  expect(await follow()).toMatchObject({ code: 'FINISHED' })
})

it('the link to a replaced child does not lead to the next child of the same parent', async () => {
  const parent = await app.start(drafts, 'draft', { id: 'd', owner: 'eve' })
  await parent.result()
  const eve = await visitAsEve()
  const links = await take(2, parent.output())
  const answers = await Promise.all(
    links.map(({ position }) => eve.stream(`/-/runs/drafts/d/output?child=${position}`)),
  )
  expect(answers).toMatchObject([{ code: 'FINISHED' }, { code: 'OK' }])
})

it("a slow read of stored output does not return the next run's", async () => {
  const options = { name: 'stored', modules: [render] }
  const first = await openApp(cluster, options)
  await first.invoke(render, 'by Eve', { id: 'a' })
  await first.close()
  const host = await openApp(cluster, options)
  onTestFinished(() => host.close())
  const readLast = vi.spyOn(Shard.prototype, 'readLast').mockImplementationOnce(() => {})
  onTestFinished(() => readLast.mockRestore())
  const events = take(1, host.getRun(render, 'a').output())
  await expect.poll(() => readLast).toHaveBeenCalled()

  await host.getRun(render, 'a').delete()
  await host.invoke(render, 'a secret', { id: 'a' })
  Shard.prototype.readLast.apply(readLast.mock.contexts[0], readLast.mock.calls[0]!)
  await expect(events).rejects.toThrow('NOT_FOUND')
})

it('a page drops a preloaded value that the current run has not published', async () => {
  const { id } = await app.start(tab, 1, { owner: 'ann' })
  const gateway = await openApp(cluster, {
    http: '127.0.0.1:0',
    authenticate: () => 'ann',
    expose: [expose(tab, TAB_PARTS)],
  })
  onTestFinished(() => gateway.close())
  const client = connect(gateway.url!, { WebSocket })
  onTestFinished(() => client.close())
  const store = storeOf(client.getRun('tab', id), 'unset')
  store.subscribe(() => {}, { value: 7, error: undefined, isStale: true })
  await expect.poll(() => store.getSnapshot()).toEqual({ value: undefined, error: undefined, isStale: true })
})
