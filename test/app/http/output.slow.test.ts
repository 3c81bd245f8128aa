import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest'
import { z } from 'zod'
import { expose, graph, type HttpHandlerOptions, type RunningApp, task } from '../../../src/app/index.js'
import { RunHandle } from '../../../src/app/runtime/caller/run.js'
import { HoldfastError } from '../../../src/client/index.js'
import { type LocalCluster, startLocalCluster } from '../../../src/testing/index.js'
import { eventsOf, openApp, STREAM } from './fixtures.js'

/** Writes the chunks of each attempt. All except the last fail. */
const say = task('say', { backoff: { initial: 1 } }, ({ write, attempt }, attempts: unknown[][]) => {
  for (const chunk of attempts[attempt - 1]!) write(chunk)
  if (attempt < attempts.length) throw new Error('no')
})
const chat = graph('chat', { shards: 1, input: z.array(z.array(z.unknown())) }, (w, attempts: unknown[][]) =>
  w.run(say, attempts),
)
const waiting = graph('waiting', { shards: 1 }, (w) => {
  w.run(say, [['live']])
  return w.waitForSignal('go')
})
const parent = graph('parent', { shards: 1 }, (w) => w.child(chat, [['from the child']]))
const grandparent = graph('grandparent', { shards: 1 }, (w) => w.child(parent, undefined))

let cluster: LocalCluster
let app: RunningApp
beforeAll(async () => {
  cluster = await startLocalCluster({ nodes: 1 })
  app = await openApp(cluster, { modules: [say, chat, waiting, parent, grandparent] })
  await app.invoke(chat, [['a'], ['b', new Date(0)]], { id: 'done' })
})
afterAll(async () => {
  await app.close()
  await cluster.stop()
})

const EXPOSED = [chat, waiting, grandparent].map((each) =>
  expose(each, { operations: ['start', 'output'], authorize: 'everybody', sharedWith: 'everybody' }),
)

function get(path: string, headers: Record<string, string> = {}, options: Partial<HttpHandlerOptions> = {}) {
  const api = app.httpHandler({ expose: EXPOSED, ...options })
  return api.fetch(new Request(`http://localhost/-/runs/${path}`, { headers: { ...STREAM, ...headers } }))
}

/** Parses a complete stream. */
async function parse(response: Response) {
  const blocks = (await response.text()).split('\n\n').filter((block) => block.includes('data: '))
  return blocks.map((block) => {
    const fields = Object.fromEntries(block.split('\n').map((line) => line.split(/: ?(.*)/, 2)))
    return { event: fields.event as string | undefined, id: fields.id as string, data: JSON.parse(fields.data) }
  })
}

describe('GET /-/runs/NAME/ID/output', () => {
  it('sends chunks, resets and the end as server-sent events', async () => {
    expect(await parse(await get('chat/done/output'))).toMatchObject([
      { event: undefined, data: { step: 'say', chunks: ['a'] } },
      { event: 'reset', data: { step: 'say' } },
      { event: undefined, data: { step: 'say', chunks: ['b', { $date: '1970-01-01T00:00:00.000Z' }] } },
      { event: 'end', data: { status: 'completed' } },
    ])
  })

  it('sends chunks while the run is open', async () => {
    const run = await app.start(waiting)
    const events = eventsOf(await get(`waiting/${encodeURIComponent(run.id)}/output`))
    expect((await events.next()).value).toEqual({ step: 'say', chunks: ['live'] })
    await run.cancel()
    expect((await events.next()).value).toEqual({ status: 'cancelled' })
  })

  it('resumes at Last-Event-ID, which overrides the parameter after', async () => {
    const events = await parse(await get('chat/done/output'))
    const path = `chat/done/output?after=${events[0]!.id}`
    expect(await parse(await get(path))).toEqual(events.slice(1))
    expect(await parse(await get(path, { 'last-event-id': events[1]!.id }))).toEqual(events.slice(2))
  })

  it('stops an EventSource that reconnects after the end', async () => {
    const { id } = (await parse(await get('chat/done/output'))).at(-1)!
    expect((await get('chat/done/output', { 'last-event-id': id })).status).toBe(204)
  })

  it('stops an EventSource whose next events have been deleted', async () => {
    vi.spyOn(RunHandle.prototype, 'outputBatches').mockImplementationOnce(() => {
      throw new HoldfastError('COMPACTED', 'no longer kept')
    })
    expect((await get('chat/done/output')).status).toBe(410)
  })

  it('keeps the position of the client when it reports a failure', async () => {
    const authenticate = () => Promise.reject(new Error('the session store is down'))
    const events = await parse(await get('chat/done/output', {}, { authenticate }))
    expect(events).toMatchObject([{ event: 'failure', id: undefined, data: { code: 'UNAVAILABLE' } }])
  })

  it('serves the output of descendants, whose workflows need not be exposed', async () => {
    await app.invoke(grandparent, undefined, { id: 'g' })
    const [child] = await parse(await get('grandparent/g/output'))
    const [grandchild] = await parse(await get(`grandparent/g/output?child=${child!.data.child}`))
    const [chunks] = await parse(await get(`grandparent/g/output?child=${grandchild!.data.child}`))
    expect(child!.event).toBe('child')
    expect(grandchild!.event).toBe('child')
    expect(chunks!.data.chunks).toEqual(['from the child'])
  })

  it('takes under 8.5 bytes for a token of 5', async () => {
    await app.invoke(chat, [Array(1_000).fill('token')], { id: 'long' })
    const text = await (await get('chat/long/output')).text()
    expect(text.match(/token/g)).toHaveLength(1_000)
    expect(text.length).toBeLessThan(8_500)
  })

  it.each([
    { why: 'is not exposed by default', options: { expose: [expose(chat, { authorize: 'everybody' })] }, status: 404 },
    {
      why: 'asks authorize',
      options: {
        expose: [
          expose(chat, {
            operations: ['output'],
            authorize: ({ operation }) => operation !== 'output',
            sharedWith: 'everybody',
          }),
        ],
      },
      status: 403,
    },
    {
      why: "hides another caller's run",
      id: `u${'0'.repeat(24)}_x`,
      options: {
        authenticate: () => 'eve',
        expose: [expose(chat, { operations: ['output'], authorize: 'everybody' })],
      },
      status: 403,
    },
    { why: 'rejects a malformed position', query: '?after=7', status: 400 },
    { why: 'rejects a malformed link', query: '?child=chat/other', status: 400 },
  ])('$why', async ({ id = 'done', query = '', options, status }) => {
    expect((await get(`chat/${id}/output${query}`, {}, options)).status).toBe(status)
  })

  it('is described in OpenAPI', () => {
    const { paths } = app.httpHandler({ expose: EXPOSED }).openapi() as { paths: Record<string, { get: object }> }
    expect(paths['/-/runs/chat/{id}/output']!.get).toMatchObject({
      parameters: [{ name: 'id' }, { name: 'Last-Event-ID' }, { name: 'after' }, { name: 'child' }],
      responses: { 200: { content: { 'text/event-stream': {} } } },
    })
  })
})
