import { execFile, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { expect, it, onTestFinished, vi } from 'vitest'
import { root } from '../conventions/project.js'

const LONG = { timeout: 180_000 }
const hasPython = spawnSync('python3', ['--version']).status === 0

it.skipIf(!hasPython)('the shop starts, takes an order from Python, traces it, and shuts down', LONG, async () => {
  const main = fileURLToPath(new URL('../../examples/shop/main.js', import.meta.url))
  const shop = spawn(process.execPath, [main, '--trace'], {
    env: { ...process.env, PORT: '0' },
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  onTestFinished(() => void shop.kill('SIGKILL'))
  let output = ''
  shop.stdout.on('data', (chunk) => {
    output += chunk
  })
  await vi.waitUntil(() => output.includes('Ctrl-C') || shop.exitCode !== null, LONG)
  const [url] = /http:\S+/.exec(output)!
  const get = async (path: string) => (await fetch(url + path)).text()
  const send = async (method: string, path: string, body: unknown) => {
    const headers = { 'Content-Type': 'application/json' }
    return (await fetch(`${url}/api/${path}`, { method, headers, body: JSON.stringify(body) })).status
  }
  expect(await get('/')).toContain('Desk Goods')

  const runScript = () => promisify(execFile)('python3', [join(root, 'examples/shop/order.py'), url, '17'])
  const { stdout } = await runScript()
  expect(stdout).toMatch(/^Order 17 ships as \w{8}, \w{8}\n$/)
  expect(await runScript()).toMatchObject({ stdout })
  expect(JSON.parse(await get('/api/account/ann/balance?user=ann'))).toBe(5_800)
  expect(JSON.parse(await get('/api/products'))[0]).toMatchObject({ sku: 'notebook', available: 18 })

  const annPays = { customer: 'ann', address: 'Eve Street', lines: [{ sku: 'mug', quantity: 1 }] }
  expect(await send('PUT', '-/runs/checkout/eve%2F1?user=eve', annPays)).toBe(403)
  expect(await send('POST', '-/runs/checkout/ann%2F17/cancel?user=eve', {})).toBe(403)
  expect(await send('POST', 'account/eve/credit?user=eve', [100])).toBe(404)
  expect(await send('POST', 'cart/eve/setQuantity?user=eve', ['mug', -1])).toBe(400)

  for (const [sku, details] of Object.entries({
    lamp: { step: 'account.debit', code: 'NO_FUNDS' },
    mug: { step: 'ship-parcel', code: 'NO_DELIVERY' },
  })) {
    const run = `-/runs/checkout/eve%2F${sku}`
    await send('PUT', `${run}?user=eve`, { customer: 'eve', address: 'Atlantis', lines: [{ sku, quantity: 1 }] })
    expect(JSON.parse(await get(`/api/${run}/result?user=eve&wait=1m`)).details).toEqual(details)
  }

  const stream = await fetch(`${url}/api/cart/ann/contents?user=ann`, { headers: { Accept: 'text/event-stream' } })
  let events = ''
  const ended = stream.body!.pipeThrough(new TextDecoderStream()).pipeTo(
    new WritableStream({
      write(text) {
        events += text
      },
    }),
  )
  expect(await send('POST', 'cart/ann/setQuantity?user=ann', ['mug', 2])).toBe(200)
  await vi.waitUntil(() => events.includes('3600'), LONG)

  shop.kill('SIGINT')
  const [exit] = await Promise.all([once(shop, 'close'), ended])
  expect(exit).toEqual([0, null])
  expect(output).toContain('task book-label@1')
})
