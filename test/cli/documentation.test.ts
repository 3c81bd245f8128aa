import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { greeting } from '../../cli/dev/greeting.js'
import type { ClusterStatus } from '../../src/client/index.js'
import { root } from '../conventions/project.js'
import { CliHarness } from './harness.js'

/** From the functions that create them, so that no command is left out. */
const commands = readdirSync(join(root, 'cli/commands')).map((file) => {
  const source = readFileSync(join(root, 'cli/commands', file), 'utf8')
  return /export function (\w+)Command\(/.exec(source)![1]!
})

const readme = readFileSync(join(root, 'README.md'), 'utf8')
const pages = ['README.md', 'CONTRIBUTING.md', ...readdirSync(join(root, 'docs')).map((name) => `docs/${name}`)]

async function helpOf(command: string): Promise<string> {
  const { exit, out } = await new CliHarness().run([command, '--help'])
  return exit === 0 ? out : `there is no command ${command}`
}

/** Checks the commands in a text that consists of code, and their options. Returns what does not exist. */
async function mistakesIn(code: string): Promise<string[]> {
  const mistakes: string[] = []
  for (const [call, command, rest] of code
    .replaceAll('\\\n', ' ')
    .matchAll(/(?<!--prefix )\bholdfast ([a-z]+)([^\n|#]*)/g)) {
    const help = await helpOf(command!)
    const options = [...rest!.replaceAll(/'[^']*'/g, '').matchAll(/\s(--?[a-z][\w-]*)/g)].map(([, option]) => option!)
    const isKnown = (option: string) => new RegExp(`(^|[\\s,])${option}\\b`, 'm').test(help)
    if (!help.startsWith('Usage:') || !options.every(isKnown)) mistakes.push(call)
  }
  return mistakes
}

describe('the commands of the command line tool', () => {
  it.each(commands)('%s has a description, and examples with existing options', async (command) => {
    const help = await helpOf(command)
    expect(help).toContain(`Usage: holdfast ${command}`)
    expect(help).toMatch(new RegExp(`Examples:\n  .*holdfast ${command}`))
    expect(await mistakesIn(help.slice(help.indexOf('Examples:')))).toEqual([])
  })

  it('are all in the general help', async () => {
    const { exit, out } = await new CliHarness().run(['--help'])
    expect(exit).toBe(0)
    for (const command of commands) expect(out).toMatch(new RegExp(`^  ${command}\\b`, 'm'))
  })

  it('exist with their options if the documentation mentions them', async () => {
    const code = pages
      .filter((page) => page.endsWith('.md'))
      .flatMap((page) => readFileSync(join(root, page), 'utf8').match(/```(?:sh)?\n[\s\S]*?```|`[^`\n]+`/g) ?? [])
    expect(code.length).toBeGreaterThan(100)
    expect(await mistakesIn(code.join('\n'))).toEqual([])
  })
})

it('the README shows what npm start prints', () => {
  const nodes = [1, 2, 3].map((number) => ({
    number,
    port: 7399 + number,
    peerPort: 7499 + number,
    httpPort: 7599 + number,
  }))
  const status = {
    nodes: nodes.map(({ number: id, port, peerPort }) => ({
      id,
      address: `127.0.0.1:${port}`,
      peerAddress: `127.0.0.1:${peerPort}`,
      pid: 24_010 + id,
      up: true,
      replicas: 2,
      leaders: id === 3 ? 0 : 1,
    })),
    ranges: [{}, {}],
  } as unknown as ClusterStatus
  expect(readme).toContain(
    greeting(status, { nodes }, { command: 'npx holdfast', consoleUrl: 'http://127.0.0.1:7700' }).trim(),
  )
})
