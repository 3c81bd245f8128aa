import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, describe, expect, it } from 'vitest'
import { connect } from '../../src/client/index.js'
import { CliProcess } from '../cli/cli-process.js'
import { CliHarness } from '../cli/harness.js'
import { root } from '../conventions/project.js'
import { descendantsOf, haveEnded } from '../support/process-table.js'
import { ProjectFolder } from '../support/project-folder.js'

const SOURCE = readFileSync(join(root, 'docs/snippets/serverless/app.ts'), 'utf8')
const project = new ProjectFolder()
let dev: CliProcess

afterAll(async () => {
  await dev.stop('SIGINT')
  project.remove()
})

async function cli(line: string) {
  const [, endpoint] = await dev.until(/-e (127\.0\.0\.1:\d+)/)
  return new CliHarness(connect).run([...line.split(' '), '-e', endpoint!, '--timeout', '1m'])
}

function durableSource(pause: string): string {
  return `
    import { workflow } from 'holdfast/app'
    export const nap = workflow('nap', (ctx) => ${pause}.then(() => 'rested'))
    export const pay = workflow('pay', (ctx) => ctx.step('charge', { maxAttempts: 1 }, () => Promise.reject(new Error('no'))))`
}

function noteSource(state: string): string {
  return `
    import { entity } from 'holdfast/app'
    const model = { shards: 1, initialState: () => (${state}), events: {} }
    export const Note = entity('note', model, { commands: { read: (ctx) => ctx.state } })`
}

describe('holdfast dev with a file', () => {
  it("deploys the tutorial's app, and prints its logs", async () => {
    project.write('maths/app.ts', SOURCE)
    project.write('maths/.env', 'VERB=found')
    const line = 'dev app.ts --env-file .env --nodes 1 --port 0 --http cards=0 --http shop=0'
    dev = new CliProcess(line.split(' '), { cwd: join(project.path, 'maths') })
    await dev.until(/release 1 of maths is active: .*primes/)
    expect(await cli('invoke primes 1000000 --id first')).toMatchObject({ json: [78_498] })
    await dev.until(/INFO \[primes\/first primes@1\] there are 78498 primes up to 1000000/)
  })

  it('operates its schedule', async () => {
    expect((await cli('schedule list --app maths')).out).toMatch(/nightly .*Europe.Berlin .*T0[01]:30:00/)
    await cli('schedule pause nightly')
    const run = (await cli('schedule trigger nightly')).out.trim()
    expect(await cli(`workflow result ${run}`)).toMatchObject({ json: [78_498] })
    expect((await cli('schedule describe nightly')).out).toMatch(/Next: +paused.*-manual-/s)
    expect((await cli('schedule resume nightly')).out).toBe('resumed\n')
    await cli('schedule delete nightly')
    expect((await cli('schedule describe nightly')).err).toContain('holdfast schedule list')
  })

  it('keeps serving after a failed build, and deploys again once the missing file is saved', async () => {
    project.write('maths/app.ts', `import { verb } from './verb.js'\n${SOURCE.replace('`there are', 'verb + `')}`)
    await dev.until(/cannot be bundled.*waiting for changes/s)
    expect(await cli('invoke primes 10')).toMatchObject({ json: [4] })
    project.write('maths/verb.ts', 'export const verb = process.env.VERB')
    await dev.until(/release 2 of maths is active/)
    await cli('invoke primes 100')
    await dev.until(/found 25 primes up to 100/)
  })

  it('continues a run once the fix of its function is saved, but does not retry a failed step', async () => {
    const save = (pause: string) => project.write('maths/app.ts', SOURCE + durableSource(pause))
    save('new Promise((resolve) => setTimeout(resolve, 1))')
    await dev.until(/release 3 of maths is active/)
    for (const name of ['nap', 'pay']) expect((await cli(`invoke ${name} --id first`)).err).toContain('STUCK')
    const { out, err } = await cli('workflow describe nap/first')
    expect(out.match(/setTimeout\(\)/g)).toHaveLength(1)
    expect(err).toContain('The run goes on once you deploy or roll back')

    save("ctx.sleep('nap', 1)")
    await dev.until(/release 4 of maths is active/)
    await expect.poll(() => cli('workflow result nap/first')).toMatchObject({ err: '', json: ['rested'] })
    expect((await cli('workflow history pay/first')).out).not.toContain('retried')
  })

  it('serves a folder of assets, and deploys again when one is changed or added', async () => {
    const [, url] = await dev.until(/maths serves HTTP at (\S+)/)
    const shows = (path: string, text: string) =>
      expect.poll(async () => (await fetch(url + path)).text(), { timeout: 60_000, interval: 200 }).toBe(text)
    project.write('maths/public/index.html', 'first')
    project.write('maths/app.ts', SOURCE.replace('maxHosts: 4', "assets: new URL('public', import.meta.url)"))
    await shows('/', 'first')
    project.write('maths/public/index.html', 'second')
    await shows('/', 'second')
    project.write('maths/public/new/page.css', 'added')
    await shows('/new/page.css', 'added')
  })

  it('has a runner, to which the card game deploys with one command', async () => {
    expect(await cli(`deploy ${root}/examples/cards/app.ts --app cards`)).toMatchObject({
      exit: 0,
      err: expect.not.stringContaining('warning'),
    })
    const [, url] = await dev.until(/cards serves HTTP at (\S+)/)
    expect(await (await fetch(url!)).text()).toContain('Three cards')
    expect((await fetch(`${url}/kill-host`, { method: 'POST' })).status).toBe(404)
    const buyIn = await fetch(`${url}/wallet/Sam/buyIn?player=Sam`, { method: 'POST', body: '["Jade",100]' })
    expect(buyIn.status, await buyIn.text()).toBe(200)
    expect((await cli('app status cards')).out).toMatch(/State: +awake.*host-1 .* ready /s)
    expect(await cli('app stop cards')).toMatchObject({ exit: 0 })
    expect((await cli('app status cards')).out).toContain('holdfast app start cards')
  })

  it("creates the shop's tables when it is deployed", async () => {
    expect(await cli(`deploy ${root}/examples/shop/app.ts --app shop`)).toMatchObject({
      exit: 0,
      err: expect.not.stringContaining('warning'),
    })
    const order = JSON.stringify({ customer: 'ann', address: 'Pune', lines: [{ sku: 'lamp', quantity: 1 }] })
    // The payment comes after the order has been written to its table.
    expect((await cli(`invoke checkout ${order} --app shop`)).err).toContain('NO_FUNDS')
  })

  it('gives stored entities a new field, but refuses one of another type without a terminal', async () => {
    const save = (state: string) => project.write('maths/app.ts', SOURCE + noteSource(state))
    save('{ text: 1 }')
    await dev.until(/is active: .*note/)
    await cli('entity call note/a read')
    save('{ text: 1, tags: [] }')
    await dev.until(/entities of note get tags from initialState.*is active/s)
    save('{ text: [], tags: [] }')
    await dev.until(/text has changed from number to array.*--on-conflict.*waiting for changes/s)
    expect(await cli('entity call note/a read')).toMatchObject({ json: [{ text: 1, tags: [] }] })
  })

  it('ends all its processes on Ctrl-C', async () => {
    const pids = descendantsOf(dev.pid)
    expect(await dev.stop('SIGINT')).toBe(0)
    expect(haveEnded(pids)).toBe(true)
  })
})
