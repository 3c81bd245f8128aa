import { connect } from 'holdfast/browser'
import type config from '../app.js'

/** Tries until the server answers, and says meanwhile what is wrong. */
async function logIn(): Promise<string> {
  for (;;) {
    const { user, message, status } = await fetch('/login', { method: 'POST', signal: AbortSignal.timeout(10_000) })
      .then(async (response) => ({ ...(await response.json()), status: response.status }))
      .catch(() => ({}))
    if (user) return user
    const isRefused = status === 429
    document.getElementById('connecting')!.textContent = isRefused
      ? message
      : 'The server cannot be reached. Trying again…'
    await new Promise((resolve) => setTimeout(resolve, isRefused ? 60_000 : 2_000))
  }
}

// The socket takes its cookie when it opens, so the login comes first. Tabs take turns, or two first tabs would each get
// a cookie, and one would replace the other. Browsers have locks only under HTTPS and on localhost.
export const user = await (navigator.locks?.request('login', logIn) ?? logIn())

/** The timeout lets a command outlast the replacement of a host. */
export const client = connect<typeof config>('/', { timeout: '1m' })
