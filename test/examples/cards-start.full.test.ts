import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { fileURLToPath } from 'node:url'
import { expect, it, onTestFinished, vi } from 'vitest'
import type { TableState } from '../../examples/cards/table.js'

const LONG = { timeout: 180_000 }

it('the card game starts, serves its page, survives the loss of a host, and shuts down', LONG, async () => {
  const main = fileURLToPath(new URL('../../examples/cards/main.js', import.meta.url))
  const game = spawn(process.execPath, [main], {
    env: { ...process.env, PORT: '0' },
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  onTestFinished(() => void game.kill('SIGKILL'))
  let output = ''
  game.stdout.on('data', (chunk) => {
    output += chunk
  })
  await Promise.race([once(game.stdout, 'data'), once(game, 'exit')])
  const [url] = /http:\S+/.exec(output)!
  const request = async (path: string, method = 'GET') => (await fetch(url + path, { method })).text()
  expect(await request('/')).toContain('Three cards')
  expect(await request('/kill-host', 'POST')).toContain('2 of 3 hosts left')
  await vi.waitUntil(async () => {
    const { turn, seats } = JSON.parse(await request('/table/Jade/seat')) as TableState
    return turn && turn.player !== seats[0]!.player
  }, LONG)
  game.kill('SIGINT')
  expect(await once(game, 'close')).toEqual([0, null])
  expect(output).toMatch(/All \d+000 chips are there/)
})
