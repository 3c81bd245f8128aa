// Holdfast's names are not registered on npm yet, so no command that we show may ask the registry for them.
import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { ProjectFolder } from '../support/project-folder.js'
import { pages, readText } from './pages.js'
import { filesUnder, root } from './project.js'

/** An installer or npx, and its arguments up to the end of the line, quotation or shell command. */
const COMMAND = /\b(?:npx|bunx|pnpm dlx|npm (?:exec|install|i)|(?:pnpm|yarn|bun) add) [^\n`'"|#&;]*/g
/** The package `biome` is not the formatter, which is `@biomejs/biome`. */
const UNOWNED_NAME = /^(holdfast|holdfast-server|biome)(@.*)?$/
const SDK_FILE = /\bholdfast-\d\S*\.tgz/
const SERVER_FILE = /\bholdfast-server-\S*\.tgz/

const files = [
  ...pages,
  ...['examples', 'tools/packages', 'bench', 'proto'].flatMap((folder) => filesUnder(folder, '.md')),
  ...['src', 'cli', 'examples', 'docs/snippets'].flatMap((folder) => filesUnder(folder, '.ts')),
  ...filesUnder('deploy', ''),
]

function canFetchUnownedName(command: string): boolean {
  const words = command.trim().split(/ +/)
  if (words[0] === 'npx' && words[1] === '--no-install') return false
  // Without the SDK's file, npm would fetch the SDK as a peer of the server.
  if (SERVER_FILE.test(command)) return !SDK_FILE.test(command)
  return words.some((word) => UNOWNED_NAME.test(word))
}

describe('the commands in pages, messages and scripts', () => {
  it.each([
    ['npx holdfast status', true],
    ['npx holdfast-server new my-app', true],
    ['npx --yes holdfast@latest new my-app', true],
    ['npm install holdfast keyv', true],
    ['npm install ./holdfast-server-0.8.0.tgz', true],
    ['npx --no-install holdfast status', false],
    ['npx -p ./holdfast-0.8.0.tgz -p ./holdfast-server-0.8.0.tgz holdfast new my-app', false],
    ['npm install keyv', false],
  ])('are judged by a rule that says of `%s`: %s', (command, expected) => {
    expect(canFetchUnownedName(command)).toBe(expected)
  })

  it("cannot fetch a stranger's package", () => {
    const commands = files.flatMap((file) =>
      (readText(file).match(COMMAND) ?? []).map((command) => ({ file, command })),
    )
    expect(commands.length).toBeGreaterThan(30)
    expect(commands.filter(({ command }) => canFetchUnownedName(command))).toEqual([])
  })
})

describe('with a registry on which a stranger has registered the names', () => {
  /** As in `GET /holdfast`. */
  let requests: string[]
  let folder: ProjectFolder
  let registry: string

  beforeEach(async () => {
    requests = []
    folder = new ProjectFolder()
    const server = createServer((request, response) => {
      requests.push(`${request.method} ${request.url}`)
      request.resume()
      if (request.url!.endsWith('.tgz')) response.statusCode = 404
      response.setHeader('content-type', 'application/json')
      response.end(JSON.stringify(packumentOf(request.url!.slice(1))))
    })
    await once(server.listen(0, '127.0.0.1'), 'listening')
    registry = `127.0.0.1:${(server.address() as AddressInfo).port}`
    return () => server.close()
  })
  afterEach(() => folder.remove())

  function packumentOf(name: string): object {
    const release = { name, version: '0.0.0-a', bin: { [name]: 'main.js' } }
    const dist = { tarball: `http://${registry}/${name}.tgz` }
    return { name, 'dist-tags': { latest: release.version }, versions: { [release.version]: { ...release, dist } } }
  }

  /** Returns the output, whether or not the command has failed. */
  function run(command: string, cwd = folder.path): Promise<string> {
    const env = {
      PATH: process.env
        .PATH!.split(':')
        .filter((each) => !each.includes('node_modules/.bin'))
        .join(':'),
      HOME: folder.path,
      TMPDIR: folder.path,
      npm_config_userconfig: folder.write('npmrc', `//${registry}/:_authToken=made-up\n`),
      npm_config_registry: `http://${registry}/`,
      npm_config_update_notifier: 'false',
      npm_config_audit: 'false',
    }
    return new Promise((resolve) => {
      execFile('bash', ['-c', command], { cwd, env }, (_, stdout, stderr) => resolve(stdout + stderr))
    })
  }

  it('plain npx downloads that package in a folder without Holdfast', async () => {
    await run('npx holdfast status')
    expect(requests).toContain('GET /holdfast.tgz')
  })

  it('npx --no-install fails there, and downloads nothing', async () => {
    expect(await run('npx --no-install holdfast status')).toContain('missing packages')
    expect(requests).not.toContain('GET /holdfast.tgz')
  })

  it('npx --no-install runs the program of a checkout, and passes flags on to it', async () => {
    const { version } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))
    expect(await run('npx --no-install holdfast --version', root)).toContain(version)
    expect(requests).not.toContain('GET /holdfast.tgz')
  })

  it("RELEASING.md's commands publish a package under each name", async () => {
    const [commands] = /for name in holdfast.*?done\n/s.exec(readText('RELEASING.md'))!
    await run(commands)
    expect(requests.filter((request) => request.startsWith('PUT'))).toEqual(['PUT /holdfast', 'PUT /holdfast-server'])
  })
})
