import { cpSync, readFileSync, realpathSync } from 'node:fs'
import { join } from 'node:path'
import type { BrowserContext, Page } from 'playwright-core'
import { expect } from 'vitest'
import { root } from '../conventions/project.js'
import type { ProjectFolder } from '../support/project-folder.js'

export const LONG = { timeout: 60_000, interval: 200 }

/** Copies the example into the project's folder `arena`, and returns that folder. */
export function copyArena(project: ProjectFolder, { matchMs }: { matchMs: number }): string {
  const folder = join(project.path, 'arena')
  cpSync(join(root, 'examples/arena'), folder, { recursive: true, filter: (path) => !path.endsWith('.holdfast') })
  cpSync(realpathSync(join(root, 'node_modules/zod')), join(folder, 'node_modules/zod'), { recursive: true })
  editArena(project, 'match.ts', 'MATCH_MS = 60_000', `MATCH_MS = ${matchMs}`)
  return folder
}

export function editArena(project: ProjectFolder, file: string, text: string, replacement: string): void {
  const source = readFileSync(join(project.path, 'arena', file), 'utf8')
  expect(source).toContain(text)
  project.write(`arena/${file}`, source.replace(text, replacement))
}

/** The scores by name, as a tab has shown them. */
export interface Scoreboard {
  readonly match: string
  readonly scores: Record<string, number>
  readonly isFinal: boolean
}

/** Runs in the page. It records every scoreboard and every time that the page says that it is reconnecting. */
const RECORD = `
  window.scoresIn = (id) => Object.fromEntries(
    [...document.getElementById(id).children].map((row) => [row.title, Number(row.lastChild.textContent)]))
  window.seen = { boards: [], reconnects: 0 }
  addEventListener('DOMContentLoaded', () => {
    const [match, scores, results, banner] = ['match', 'scores', 'results', 'reconnecting'].map((id) => document.getElementById(id))
    const onBoard = () => seen.boards.push({ match: match.dataset.id, scores: scoresIn('scores'), isFinal: !results.hidden })
    new MutationObserver(onBoard).observe(scores, { childList: true })
    new MutationObserver(() => (seen.reconnects += banner.hidden ? 0 : 1)).observe(banner, { attributes: true })
  })`

/** Without a GPU, drawing at the full rate would take the CPU that the cluster needs. */
const DRAW_RARELY = 'window.requestAnimationFrame = (draw) => setTimeout(() => draw(performance.now()), 400)'

/** Runs in the page. It holds down keys that take the runner around the field. */
const STEER = `{
  const turns = ['KeyD', 'KeyD KeyS', 'KeyS', 'KeyS KeyA', 'KeyA', 'KeyA KeyW', 'KeyW', 'KeyW KeyD']
  let turn = 0
  const press = (type) => turns[turn].split(' ').forEach((code) => dispatchEvent(new KeyboardEvent(type, { code })))
  setInterval(() => {
    press('keyup')
    turn = (turn + 1 + Math.floor(3 * Math.random())) % turns.length
    press('keydown')
  }, 900)
}`

/** A tab of the game, which is used only through its page. */
export class ArenaTab {
  readonly page: Page
  readonly errors: Error[] = []
  /** The input that the page has sent last. */
  lastInput: unknown

  private constructor(page: Page) {
    this.page = page
    page.setDefaultTimeout(LONG.timeout)
    page.on('pageerror', (error) => this.errors.push(error))
    page.on('websocket', (socket) => {
      socket.on('framesent', ({ payload }) => {
        for (const [input] of String(payload).matchAll(/\{"x":.*?\}/g)) this.lastInput = JSON.parse(input)
      })
    })
  }

  static async open(context: BrowserContext, url: string): Promise<ArenaTab> {
    const tab = new ArenaTab(await context.newPage())
    await tab.page.addInitScript(`${RECORD}\n${DRAW_RARELY}`)
    await tab.page.goto(url)
    return tab
  }

  async logIn(name: string): Promise<void> {
    await this.page.fill('#name', name)
    await this.page.click('#enter')
    await this.page.getByText(`Welcome, ${name}`).waitFor()
  }

  async steer(): Promise<void> {
    await this.page.evaluate(STEER)
  }

  /** The numbers in the list with this id, by the full names of the players. */
  scoresIn(id: 'scores' | 'top'): Promise<Record<string, number>> {
    return this.page.evaluate(`scoresIn('${id}')`)
  }

  seen(): Promise<{ boards: Scoreboard[]; reconnects: number }> {
    return this.page.evaluate('seen')
  }

  /** The points that this tab's player has scored in all matches since the page was loaded. */
  async points(player: string): Promise<number> {
    const latest = new Map((await this.seen()).boards.map(({ match, scores }) => [match, scores[player]!]))
    return [...latest.values()].reduce((sum, points) => sum + points, 0)
  }
}
