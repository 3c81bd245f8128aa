// A project from the template chat, deployed with the packed packages on two hosts.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'vitest'
import { createProject } from '../../../cli/new/project.js'
import { TEMPLATES } from '../../../cli/new/templates.js'
import { CliProcess } from '../../cli/cli-process.js'
import { packTarballs, TARBALLS } from '../frameworks/tarballs.js'
import { Project } from '../projects.js'

/** Tells the provider which process calls it, so that the test can kill that host. */
const PID_PROBE = `
const realFetch = fetch
globalThis.fetch = (url, init) => realFetch(url, { ...init, headers: { ...init.headers, 'x-host-pid': process.pid } })
`

export class Deployment {
  url = ''
  readonly #project = new Project()
  readonly #folder = join(this.#project.path, 'chat')
  #dev: CliProcess | undefined
  #endpoints = ''

  async start(variables: Record<string, string>): Promise<void> {
    await packTarballs()
    await createProject(this.#folder, TEMPLATES.chat, async () => TARBALLS)
    await this.run('npm install --engine-strict @ai-sdk/anthropic; npm run build')
    this.edit('app.ts', 'export default defineApp({', `${PID_PROBE}\nexport default defineApp({ minHosts: 2,`)
    this.edit('assistant.ts', "silenceTimeout: '1m'", "silenceTimeout: '8s'")

    const program = join(this.#folder, 'node_modules/.bin/holdfast')
    const args = 'dev --nodes 1 --port 0 --http chat=0'.split(' ')
    this.#dev = new CliProcess(args, { cwd: this.#folder, env: this.#project.env }, program)
    this.#endpoints = (await this.#dev.until(/ status -e (\S+)/))[1]!
    this.url = (await this.#dev.until(/chat serves HTTP at (\S+)/))[1]!
    const assignments = Object.entries(variables).map(([name, value]) => `${name}=${value}`)
    await this.run(`npx --no-install holdfast env set chat ${assignments.join(' ')}`)
    await this.deploy()
  }

  async stop(): Promise<void> {
    await this.#dev?.stop('SIGINT')
    this.#project.remove()
  }

  run(command: string): Promise<string> {
    return this.#project.run(`cd chat; ${command}`, { HOLDFAST_ENDPOINTS: this.#endpoints, NO_COLOR: '1' })
  }

  async deploy(): Promise<void> {
    expect(
      await this.run('npx --no-install holdfast deploy app.ts --app chat --min-healthy-time 0 2>&1'),
    ).not.toContain('warning')
  }

  edit(file: string, before: string, after: string): void {
    const text = this.#read(file)
    expect(text).toContain(before)
    this.#project.write(join('chat', file), text.replace(before, after))
  }

  /** Makes the change that the project's README shows. */
  switchToRealModel(): void {
    const changes = [...this.#read('README.md').matchAll(/^-(.*)\n\+(.*)$/gm)]
    expect(changes).toHaveLength(2)
    for (const [, before, after] of changes) this.edit('assistant.ts', before!, after!)
  }

  async hosts(): Promise<unknown[]> {
    return JSON.parse(await this.run('npx --no-install holdfast app status chat --json')).hosts
  }

  #read(file: string): string {
    return readFileSync(join(this.#folder, file), 'utf8')
  }
}
