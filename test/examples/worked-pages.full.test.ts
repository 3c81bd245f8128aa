// Runs each command that follows a $ prompt in the worked pages, and compares its output with the page.

import { cpSync } from 'node:fs'
import { join } from 'node:path'
import { beforeAll, expect, it } from 'vitest'
import { CliProcess } from '../cli/cli-process.js'
import { readText } from '../conventions/pages.js'
import { root } from '../conventions/project.js'
import { ProjectFolder } from '../support/project-folder.js'
import { withoutStepTimes } from '../support/step-times.js'

let project: ProjectFolder
let endpoint: string

beforeAll(async () => {
  project = new ProjectFolder()
  project.write('package.json', '{ "type": "module" }')
  cpSync(join(root, 'docs/snippets/changing'), project.path, { recursive: true })
  const dev = new CliProcess('dev --nodes 1 --port 0'.split(' '), { cwd: project.path })
  endpoint = (await dev.until(/-e (127\.0\.0\.1:\d+)/))[1]!
  return async () => {
    await dev.stop('SIGINT')
    project.remove()
  }
})

async function outputOf(command: string): Promise<string> {
  const [program, ...args] = command.split(' ')
  const options = { cwd: project.path, env: { ...process.env, HOLDFAST_ENDPOINTS: endpoint } }
  if (program === 'tsx') {
    const shop = new CliProcess(args.slice(1), options, join(root, 'dist/docs/snippets/payments/pay.js'))
    await shop.ended
    return shop.out
  }
  const cli = new CliProcess([...args, '--timeout', '1m'], options)
  await cli.ended
  return withoutStepTimes(cli.err + cli.out)
}

/** An ellipsis stands for any text. */
function patternOf(shown: string): RegExp {
  const literal = withoutStepTimes(shown).replaceAll(/[$()*+.?[\\\]^{|}]/g, '\\$&')
  return new RegExp(`^${literal.replaceAll('…', '.*')}$`, 's')
}

it.each(['changing-workflows', 'payments'])('%s.md shows real output', { timeout: 300_000 }, async (page) => {
  const steps = [...readText(`docs/guides/${page}.md`).matchAll(/^\$ (?:npx |(?=holdfast ))(.*)\n((?:[^$`].*\n)*)/gm)]
  expect(steps.length).toBeGreaterThan(0)
  for (const [, command, shown] of steps) {
    // Runs proceed in the background, so a command that only reads is repeated until they have caught up.
    if (/describe|count/.test(command!)) await expect.poll(() => outputOf(command!)).toMatch(patternOf(shown!))
    else expect(await outputOf(command!), command).toMatch(patternOf(shown!))
  }
})
