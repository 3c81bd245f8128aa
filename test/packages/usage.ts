import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { CliProcess } from '../cli/cli-process.js'
import { root } from '../conventions/project.js'
import { withoutStepTimes } from '../support/step-times.js'
import { type Project, readPage } from './projects.js'

/** Follows the tutorial, and deploys a function, in a project that has both packages. */
export function usageSuite(project: Project): void {
  const start = (program: string, ...args: string[]) => {
    const env = { ...project.env, HOLDFAST_ENDPOINTS: endpoint }
    return new CliProcess(args, { cwd: project.path, env }, join(project.path, 'node_modules', program))
  }
  const run = (command: string) => project.run(command, { HOLDFAST_ENDPOINTS: endpoint })
  const get = async (url: string) => {
    const response = await fetch(url)
    expect(response.status, url).toBe(200)
    return response.text()
  }
  const consolePage = async (path: string) => get(`${(await dev.until(/Console: (\S+)/))[1]}${path}`)
  let endpoint: string | undefined
  let dev: CliProcess

  beforeAll(async () => {
    project.copy('docs/snippets/tutorial', 'shop')
    project.copy('docs/snippets/serverless')
    const line = 'dev app.ts --app maths --nodes 1 --port 0 --http shop=0'
    dev = start('holdfast-server/cli/holdfast.mjs', ...line.split(' '))
    endpoint = (await dev.until(/-e (127\.0\.0\.1:\d+)/))[1]
    await dev.until(/release 1 of maths is active/)
  })

  afterAll(async () => {
    await dev?.stop('SIGINT')
  })

  describe('the function of the serverless guide', () => {
    it('invokes the isolated function', async () => {
      expect(await run('holdfast invoke primes 100 --id first --timeout 1m')).toBe('25\n')
    })

    it('deploys a change', async () => {
      await run(`sed 's/return count/return -count/' app.ts >changed.ts; holdfast deploy changed.ts --app maths`)
      expect(await run('holdfast invoke primes 100 --timeout 1m')).toBe('-25\n')
    })

    it('draws a run on the command line', async () => {
      expect(await run('holdfast workflow describe primes/first --format svg')).toContain('<svg')
    })

    it('draws a run in the console', async () => {
      expect(await consolePage('/workflows/maths/primes/run?id=first')).toContain('<svg')
    })

    it.each(['console.css', 'uplot.js'])("serves the console's %s", async (name) => {
      expect(await consolePage(`/assets/${name}`)).toContain('{')
    })

    it("serves the node's metrics", async () => {
      const [, url] = await dev.until(/Metrics of each node: (\S+)/)
      expect(await get(url!)).toContain('process_cpu_seconds_total')
    })
  })

  describe('the tutorial', () => {
    it('shows the real output of each command that follows a $ prompt', async () => {
      await run('holdfast deploy shop/app.ts --app shop --min-healthy-time 0')
      const [, address] = await dev.until(/shop serves HTTP at http:\/\/([\d.:]+)/)
      const steps = [...readPage('tutorial.md').matchAll(/^\$ (?:npx )?(.*)\n((?:[^$`].*\n)*)/gm)]
      expect(steps).toHaveLength(7)
      for (const [, command, output] of steps) {
        const print = async () => (await run(`cd shop; ${command!.replace('127.0.0.1:7800', address!)}`)).trim()
        // The order starts asynchronously, so wait until it has reached the state that the page shows.
        if (command!.includes('describe'))
          await expect
            .poll(() => print().then(withoutStepTimes), { timeout: 120_000 })
            .toContain(withoutStepTimes(output!.replace('…', '').trim()))
        else expect(await print(), command).toBe(output!.trim())
      }
    })

    it('has a test that passes', async () => {
      expect(await run('NO_COLOR=1 vitest run shop/app.test.ts --testTimeout 300000')).toMatch(/Tests +1 passed/)
    })
  })

  it("runs the example of the SDK's README", async () => {
    const readme = readFileSync(join(project.path, 'node_modules/holdfast/README.md'), 'utf8')
    project.write('readme.js', /```ts\n(.*?)```/s.exec(readme)![1]!)
    expect(await run('node readme.js')).toBe('hello\n')
  })

  it("runs the user's definitions with testEntity, simulate and startLocalCluster", async () => {
    expect(JSON.parse(await run('node test-tools.js'))).toEqual(['in memory', 'Hello, simulation', 'Hello, cluster'])
  })

  it('has types that resolve, also within the declarations of both packages', async () => {
    project.copy('test/packages/programs', 'typed')
    project.write('typed/server.ts', "export { startNode } from 'holdfast-server'")
    project.write('typed/page.ts', "export * from 'holdfast/browser'\nexport * from 'holdfast/react'")
    project.write('typed/raw.ts', "import 'holdfast/app'\nimport page from './a.html?raw'\npage satisfies string")
    const compilerOptions = { module: 'nodenext', target: 'esnext', strict: true, noEmit: true, types: ['node'] }
    project.write(
      'typed/tsconfig.json',
      JSON.stringify({ compilerOptions: { ...compilerOptions, skipLibCheck: false } }),
    )
    expect(await run(`node ${root}/node_modules/typescript-native/bin/tsc -p typed || true`)).toBe('')
  })
}
