// Uses the deployed app through a runner's port.
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { WebSocket } from 'ws'
import type { Build } from '../../cluster/builds.js'
import { TIMEOUT_MS } from '../../cluster/environment.js'
import { becomes, type Deposit } from './caller.js'

export async function checkHttp(url: string): Promise<void> {
  const request = { method: 'POST', headers: { 'content-type': 'application/json' }, body: '[4]' }
  const response = await fetch(`${url}/account/${randomUUID()}/deposit`, request)
  const body = await response.text()
  assert.equal(response.status, 200, body)
  assert.equal((JSON.parse(body) as Deposit).balance, 4)
}

export async function checkSocket(url: string, build: Build): Promise<void> {
  const { connect } = await build.browser()
  const client = connect(url, { WebSocket, timeout: TIMEOUT_MS })
  try {
    const account = client.entity('account', randomUUID())
    await account.deposit!(1)
    let watched: unknown
    account.watch('balance', (balance) => {
      watched = balance
    })
    await account.deposit!(3)
    await becomes(async () => watched, 4)
  } finally {
    client.close()
  }
}
