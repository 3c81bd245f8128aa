import { type ChildProcess, execFile, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest'
import { root } from '../conventions/project.js'

const LONG = { timeout: 180_000 }
const hasPython = spawnSync('python3', ['--version']).status === 0

/** A client of the API that keeps its cookie. */
function browserAt(url: string) {
  const headers = { 'Content-Type': 'application/json', Cookie: '' }
  return {
    headers,
    get: async (path: string) => JSON.parse(await (await fetch(`${url}/api/${path}`, { headers })).text()),
    async send(method: string, path: string, body?: unknown) {
      const response = await fetch(`${url}/api/${path}`, { method, headers, body: JSON.stringify(body) })
      headers.Cookie = response.headers.get('set-cookie')?.split(';')[0] ?? headers.Cookie
      return response.status
    },
  }
}

// Each test continues where the one before it ended.
describe.skipIf(!hasPython)('the shop (needs Python)', () => {
  let shop: ChildProcess
  let output = ''
  let url: string
  let ann: ReturnType<typeof browserAt>
  let eve: ReturnType<typeof browserAt>

  beforeAll(async () => {
    const main = fileURLToPath(new URL('../../examples/shop/main.js', import.meta.url))
    shop = spawn(process.execPath, [main, '--trace'], {
      env: { ...process.env, PORT: '0' },
      stdio: ['ignore', 'pipe', 'inherit'],
    })
    shop.stdout!.on('data', (chunk) => {
      output += chunk
    })
    await vi.waitUntil(() => output.includes('Ctrl-C') || shop.exitCode !== null, LONG)
    url = /http:\S+/.exec(output)![0]
    ann = browserAt(url)
    eve = browserAt(url)
  })
  afterAll(() => void shop.kill('SIGKILL'))

  it('requires a session for orders and balances', async () => {
    expect(await ann.send('GET', 'orders')).toBe(401)
    expect(await ann.send('GET', 'account/ann/balance')).toBe(401)
  })

  it('logs a customer in, whatever the case of the email address', async () => {
    expect(await ann.send('POST', 'session', { email: 'ANN@example.com', password: 'desk-goods' })).toBe(200)
  })

  it('signs up only a valid email address that is not taken', async () => {
    const signUp = (email: string) => eve.send('POST', 'customers', { name: 'eve', email, password: 'long enough' })
    expect([await signUp('eve'), await signUp('ann@example.com'), await signUp('eve@example.com')]).toEqual([
      400, 409, 201,
    ])
  })

  it('serves its page', async () => {
    expect(await (await fetch(url)).text()).toContain('Desk Goods')
  })

  it('takes an order from Python once, however often it is sent', async () => {
    const runScript = () => promisify(execFile)('python3', [join(root, 'examples/shop/order.py'), url, '17'])
    const { stdout } = await runScript()
    expect(stdout).toMatch(/^Order 17 ships as \w{8}, \w{8}\n$/)
    expect(await runScript()).toMatchObject({ stdout })
    expect(await ann.get('account/ann/balance')).toBe(5_800)
    expect((await ann.get('products'))[0]).toMatchObject({ sku: 'notebook', available: 18 })
  })

  it('keeps customers from ordering for others, cancelling their orders or giving themselves credit', async () => {
    const annPays = { customer: 'ann', address: 'Eve Street', lines: [{ sku: 'mug', quantity: 1 }] }
    expect(await eve.send('PUT', '-/runs/checkout/eve%2F1', annPays)).toBe(403)
    expect(await eve.send('POST', '-/runs/checkout/ann%2F17/cancel', {})).toBe(404)
    expect(await eve.send('POST', 'account/eve/credit', [100])).toBe(404)
  })

  it('rejects a negative quantity', async () => {
    expect(await eve.send('POST', 'cart/eve/setQuantity', ['mug', -1])).toBe(400)
  })

  it.each([
    { sku: 'lamp', step: 'account.debit', code: 'NO_FUNDS' },
    { sku: 'mug', step: 'ship-parcel', code: 'NO_DELIVERY' },
  ])('says that an order failed in $step with $code', async ({ sku, step, code }) => {
    const run = `-/runs/checkout/eve%2F${sku}`
    await eve.send('PUT', run, { customer: 'eve', address: 'Atlantis', lines: [{ sku, quantity: 1 }] })
    expect((await eve.get(`${run}/result?wait=1m`)).details).toEqual({ step, code })
  })

  it('lists orders page by page, with a cursor that only its owner can use', async () => {
    const first = await eve.get('orders?status=undone&limit=1')
    const next = `orders?status=undone&cursor=${first.cursor}`
    expect(first.rows).toMatchObject([{ runId: 'eve/mug' }])
    expect(await eve.get(next)).toMatchObject({ rows: [{ runId: 'eve/lamp' }], cursor: null })
    expect(await ann.send('GET', next)).toBe(400)
  })

  it('ends a session at logout', async () => {
    const { Cookie } = eve.headers
    expect(await eve.send('DELETE', 'session', {})).toBe(204)
    expect((await fetch(`${url}/api/orders`, { headers: { Cookie } })).status).toBe(401)
  })

  it('limits the guesses of a password', async () => {
    const guess = (email: string) => eve.send('POST', 'session', { email, password: 'a guess' })
    expect(await guess('eve@example.com')).toBe(401)
    const guesses = await Promise.all(Array.from({ length: 6 }, () => guess('bob@example.com')))
    expect(guesses.sort()).toEqual([401, 401, 401, 401, 401, 429])
  })

  it('streams the changes of a cart, and ends the stream when it shuts down', async () => {
    const stream = await fetch(`${url}/api/cart/ann/contents`, {
      headers: { ...ann.headers, Accept: 'text/event-stream' },
    })
    let events = ''
    const ended = stream.body!.pipeThrough(new TextDecoderStream()).pipeTo(
      new WritableStream({
        write(text) {
          events += text
        },
      }),
    )
    expect(await ann.send('POST', 'cart/ann/setQuantity', ['mug', 2])).toBe(200)
    await vi.waitUntil(() => events.includes('3600'), LONG)

    shop.kill('SIGINT')
    const [exit] = await Promise.all([once(shop, 'close'), ended])
    expect(exit).toEqual([0, null])
  })

  it('has printed the traces of its tasks', () => {
    expect(output).toContain('task book-label@1')
  })
})
