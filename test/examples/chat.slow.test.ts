// The chat of the guide "Data that grows", in React and against a real server.
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { WebSocket } from 'ws'
import config, { Marker, Room } from '../../docs/snippets/lists/chat.js'
import { useChat, useUnreadBadge } from '../../docs/snippets/lists/chat-page.js'
import { createApp, type RunningApp } from '../../src/app/index.js'
import { connect } from '../../src/browser/index.js'
import { type LocalCluster, startLocalCluster } from '../../src/testing/index.js'
import { upTo } from '../app/runtime/entities/fixtures.js'
import { renderHook } from '../browser/render-hook.js'

let cluster: LocalCluster
let app: RunningApp

beforeAll(async () => {
  cluster = await startLocalCluster({ nodes: 1 })
  const options = {
    name: 'chat',
    entities: [Room, Marker],
    http: '127.0.0.1:0',
    watchdogTimeout: 0,
    timeout: '1m',
  } as const
  app = await createApp(cluster.db, { ...options, ...config })
})
afterAll(async () => {
  await app.close()
  await cluster.stop()
})

/** Posts this many messages, and returns their texts. */
async function fill(room: string, count: number): Promise<string[]> {
  const texts = upTo(count).map((n) => String(n).padEnd(100, '.'))
  await Promise.all(texts.map((text) => app.entity(Room, room).as('bob').post(text)))
  return texts
}

/** Opens Ann's page of a room, and returns a function that gives what it has rendered last. */
function openPage(room: string) {
  const client = connect<typeof config>(app.url!, { WebSocket, token: () => 'ann' })
  onTestFinished(() => client.close())
  const renders = renderHook(() => ({ ...useChat(client, 'ann', room), badge: useUnreadBadge(client, 'ann', room) }))
  return () => renders.at(-1)!
}

it('scrolls back to the first message while new ones arrive, and shows each once and in order', async () => {
  const posted = await fill('lobby', 230)
  await fill('another', 3)
  const page = openPage('lobby')
  await expect.poll(() => page().rows.length).toBe(50)
  while (page().hasOlder) {
    const text = `new ${posted.length}`
    posted.push(text)
    await Promise.all([page().loadOlder(), page().post(text)])
    await expect.poll(() => page().rows.at(-1)!.text).toBe(text)
  }
  const { rows } = page()
  expect(rows.map(({ text }) => text)).toEqual(posted)
  expect(rows.at(-1)!.author).toBe('ann')
})

it('shows an edit, which only the author may make', async () => {
  const room = app.entity(Room, 'drafts')
  const seq = await room.as('bob').post('Helo')
  const page = openPage('drafts')
  await expect.poll(() => page().rows[0]?.text).toBe('Helo')
  await expect(room.as('ann').edit(seq, 'Bye')).rejects.toThrow('NOT_YOURS')
  await room.as('bob').edit(seq, 'Hello')
  await expect.poll(() => page().rows.map(({ text }) => text)).toEqual(['Hello'])
})

it('counts unread messages up to 99, and starts again once they are read', async () => {
  const post = (text: string) => app.entity(Room, 'news').as('bob').post(text)
  await fill('news', 99)
  const page = openPage('news')
  await expect.poll(() => page().badge).toBe('99')
  await post('hundredth')
  await expect.poll(() => [page().badge, page().rows.at(-1)?.text]).toEqual(['99+', 'hundredth'])
  await page().markRead()
  await expect.poll(() => page().badge).toBe('')
  await post('next')
  await expect.poll(() => page().badge).toBe('1')
})
