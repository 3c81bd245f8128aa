// An app that deploys without a port looks healthy, but nobody can reach it.
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { connect } from '../../src/client/index.js'
import { ProjectFolder } from '../support/project-folder.js'
import { CliProcess } from './cli-process.js'
import { CliHarness } from './harness.js'

const sourceWith = (options: string) => `import { defineApp, expose, fn } from 'holdfast/app'
export const greet = fn('greet', { shards: 1 }, () => 'hello')
export default defineApp({ memoryMb: 256, authenticate: () => null, ${options} })`
const FETCH = "fetch: () => new Response('the shop')"

const project = new ProjectFolder()
let dev: CliProcess
let endpoint: string

async function startDev(...flags: string[]): Promise<void> {
  dev = new CliProcess(['dev', '--data-dir', join(project.path, '.holdfast'), '--nodes', '1', '--port', '0', ...flags])
  endpoint = (await dev.until(/-e (127\.0\.0\.1:\d+)/))[1]!
  await dev.until(/a runner is ready/)
}

const cli = (line: string) => new CliHarness(connect).run([...line.split(' '), '-e', endpoint, '--timeout', '1m'])
const deploy = (options: string, flags = '') =>
  cli(`deploy ${project.write('app.ts', sourceWith(options))} --app shop --min-healthy-time 0${flags}`)

afterAll(async () => {
  await dev?.stop('SIGINT')
  project.remove()
})

describe('under holdfast dev without a port for the app', () => {
  const PROBLEM = 'no runner serves the HTTP of shop. To serve it, add `--http shop=7800` to `holdfast dev`'
  beforeAll(async () => {
    project.write('public/index.html', 'the page')
    await startDev()
  })

  it('deploy and app status say nothing of HTTP if the app has none', async () => {
    const { out, err } = await deploy('')
    expect(out + err).not.toContain('HTTP')
    expect(out).toContain('is active')
    expect((await cli('app status shop')).out).not.toContain('HTTP')
  })

  it.each([
    ['expose', "expose: [expose(greet, { operations: ['result'], authorize: 'everybody' })]"],
    ['assets', "assets: new URL('./public', import.meta.url)"],
    ['fetch', FETCH],
  ])('deploy and app status say what to do for an app with %s', async (_, options) => {
    expect(await deploy(options)).toMatchObject({ exit: 0, err: expect.stringContaining(`warning: ${PROBLEM}`) })
    expect((await cli('app status shop')).out).toContain(`HTTP:     ${PROBLEM}`)
  })

  it('rollback says so too, also in JSON', async () => {
    const { json } = await cli('rollback shop --json')
    expect(json).toMatchObject([{ urls: [], warnings: [expect.stringContaining(PROBLEM)] }])
  })
})

describe('after a restart with --http', () => {
  beforeAll(async () => {
    await dev.stop('SIGINT')
    await startDev('--http', 'shop=0')
  })

  it('deploy prints an address at which the app answers', async () => {
    const { out, err } = await deploy(FETCH)
    const [, url] = /^HTTP: (\S+)$/m.exec(out)!
    expect(await (await fetch(url!)).text()).toBe('the shop')
    expect(err).not.toContain('warning')
  })

  it('app status prints the same address, also in JSON', async () => {
    const [, url] = await dev.until(/shop serves HTTP at (\S+)/)
    expect((await cli('app status shop')).out).toContain(`HTTP:     ${url}\n`)
    expect((await cli('app status shop --json')).json).toMatchObject([{ urls: [url], httpProblem: null }])
  })
})
