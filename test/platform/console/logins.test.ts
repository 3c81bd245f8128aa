import { expect, it, onTestFinished, vi } from 'vitest'
import { BrowserSessions } from '../../../src/platform/console/logins.js'

it('a session ends twelve hours after its login, even if it is in use', () => {
  vi.useFakeTimers({ toFake: ['Date'] })
  onTestFinished(() => void vi.useRealTimers())
  const sessions = new BrowserSessions()
  const id = sessions.begin({ user: 'ann', password: 'secret' })
  const isLoggedInAfter = (hours: number) => {
    vi.setSystemTime(Date.now() + hours * 3_600_000)
    return sessions.loginOf(id) !== undefined
  }
  expect(isLoggedInAfter(11.9)).toBe(true)
  expect(isLoggedInAfter(0.1)).toBe(false)
})
