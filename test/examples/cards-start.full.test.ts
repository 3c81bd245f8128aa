import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { fileURLToPath } from 'node:url'
import { expect, it, onTestFinished, vi } from 'vitest'
import type { TableState } from '../../examples/cards/table.js'
import { CHROMIUM, launchChromium } from '../support/chromium.js'

const LONG = { timeout: 180_000 }

it.skipIf(CHROMIUM === undefined)(
  'the card game starts, seats a visitor, survives a kill, and shuts down',
  LONG,
  async () => {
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
    const browser = await launchChromium()
    onTestFinished(() => browser.close())
    const page = await browser.newPage()
    page.setDefaultTimeout(LONG.timeout)
    await page.goto(url)
    await page.fill('#name', 'Sam')
    await page.click('#sit')
    await page.getByText('Sam · wallet 800').waitFor()
    await page.click('#kill')
    await page.getByText('2 of 3 hosts left').waitFor()
    await page.click('#fold')
    await page.locator('.plate.out', { hasText: 'Sam (you)' }).waitFor()
    await vi.waitUntil(async () => {
      const { turn, seats } = (await (await fetch(`${url}/table/Jade/seat`)).json()) as TableState
      return turn && turn.player !== seats[0]!.player
    }, LONG)
    game.kill('SIGINT')
    expect(await once(game, 'close')).toEqual([0, null])
    expect(output).toMatch(/All \d+000 chips are there/)
  },
)
