import type { HttpBindings } from '@hono/node-server'
import { Hono } from 'hono'
import { expect, it, onTestFinished, vi } from 'vitest'
import { BrowserSessions } from '../../../src/platform/console/logins.js'

it('a session ends twelve hours after its login, even if it is in use', async () => {
  vi.useFakeTimers({ toFake: ['Date'] })
  onTestFinished(() => void vi.useRealTimers())
  const sessions = new BrowserSessions()
  const router = new Hono<{ Bindings: HttpBindings }>()
  router.post('/', (context) => {
    sessions.begin(context, { user: 'ann', password: 'secret' })
    return context.text('')
  })
  router.get('/', (context) => context.json(sessions.loginOf(context) !== undefined))
  const login = await router.request('/', { method: 'POST' }, { incoming: { socket: {} } })
  const cookie = login.headers.get('set-cookie')!.split(';')[0]!
  const isLoggedInAfter = async (hours: number) => {
    vi.setSystemTime(Date.now() + hours * 3_600_000)
    return (await router.request('/', { headers: { cookie } })).json()
  }
  expect(await isLoggedInAfter(11.9)).toBe(true)
  expect(await isLoggedInAfter(0.1)).toBe(false)
})
