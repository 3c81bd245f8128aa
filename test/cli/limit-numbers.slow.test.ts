// A real runner starts the earlier release for an open run. test/platform/deploy/limit-numbers has all the variants.

import { beforeAll, expect, it } from 'vitest'
import { readLimits } from '../../src/app/runtime/storage/inspect/limits.js'
import { connect } from '../../src/client/index.js'
import type { Holdfast } from '../../src/client/types.js'
import { ProjectFolder } from '../support/project-folder.js'
import { CliProcess } from './cli-process.js'

let project: ProjectFolder
let endpoint: string
let db: Holdfast

beforeAll(async () => {
  project = new ProjectFolder()
  project.write('package.json', '{ "type": "module" }')
  const dev = new CliProcess('dev --nodes 1 --port 0'.split(' '), { cwd: project.path })
  endpoint = (await dev.until(/-e (127\.0\.0\.1:\d+)/))[1]!
  db = await connect({ endpoints: [endpoint] })
  return async () => {
    await db.close()
    await dev.stop('SIGINT')
    project.remove()
  }
})

async function holdfast(command: string): Promise<string> {
  const cli = new CliProcess([...command.split(' '), '-e', endpoint, '--timeout', '1m'], { cwd: project.path })
  await cli.ended
  return cli.err + cli.out
}

/** After a signal, the workflow asks for steps that keep their permits until they are cancelled. */
function deploy(options: { version: number; concurrency: number; steps: number }): Promise<string> {
  project.write(
    'app.ts',
    `import { limit, workflow } from 'holdfast/app'
    const pool = limit('pool', { concurrency: ${options.concurrency} })
    export const job = workflow('job', { version: ${options.version}, shards: 1 }, async (ctx) => {
      await ctx.waitForSignal('go')
      const hold = ({ signal }) => new Promise((resolve) => signal.addEventListener('abort', () => resolve(null)))
      await Promise.all(Array.from({ length: ${options.steps} }, (_, at) => ctx.step('hold ' + at, { limit: pool }, hold)))
    })`,
  )
  return holdfast('deploy app.ts --app shop')
}

async function pool() {
  for await (const { holders, waiting } of readLimits(db, 'shop'))
    return { holders: holders.length, requests: holders.length + waiting }
  return null
}

it('keeps a lowered limit when a run on the earlier release asks for a permit', async () => {
  expect(await deploy({ version: 1, concurrency: 20, steps: 1 })).toContain('release 1 of shop is active')
  await holdfast('workflow start job --id old')
  expect(await deploy({ version: 2, concurrency: 2, steps: 18 })).toContain('release 2 of shop is active')
  await holdfast('workflow start job --id new')
  await holdfast('workflow signal job/new go')
  await expect.poll(pool).toEqual({ holders: 2, requests: 18 })

  await holdfast('workflow signal job/old go')
  await expect.poll(pool).toMatchObject({ requests: 19 })
  expect(await pool()).toEqual({ holders: 2, requests: 19 })
  await Promise.all([holdfast('workflow cancel job/new'), holdfast('workflow cancel job/old')])
})
