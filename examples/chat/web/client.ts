import { connect } from 'holdfast/browser'
import type config from '../app.js'

async function logIn(): Promise<string> {
  const response = await fetch('/login', { method: 'POST' })
  const { user, message } = await response.json()
  if (response.ok) return user
  document.body.textContent = message
  throw new Error(message)
}

// The socket takes its cookie when it opens, so the login comes first.
export const user = await logIn()

/** The timeout lets a command outlast the replacement of a host. */
export const client = connect<typeof config>('/', { timeout: '1m' })
