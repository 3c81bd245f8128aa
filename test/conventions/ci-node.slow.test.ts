/** The CI scripts and the workflows run on the version of Node that .node-version pins. */
import { spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { beforeEach, describe, expect, it } from 'vitest'
import { parse } from 'yaml'
import { root } from './project.js'

const read = (path: string) => readFileSync(join(root, path), 'utf8')

let folder = ''

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'holdfast-ci-'))
  return () => rmSync(folder, { recursive: true })
})

function writeProgram(path: string, text: string): void {
  mkdirSync(dirname(join(folder, path)), { recursive: true })
  writeFileSync(join(folder, path), text, { mode: 0o755 })
}

describe('use_node', () => {
  /** Installs programs that print their version, and logs its arguments. */
  const MICROMAMBA = `#!/bin/sh
echo "$@" >> "$HOME/installs"
for argument; do
  if [ "$previous" = -p ]; then prefix=$argument; fi
  previous=$argument
done
mkdir -p "$prefix/bin"
for name in node npm npx openssl; do
  printf '#!/bin/sh\\necho v%s\\n' "\${previous#nodejs=}" > "$prefix/bin/$name"
  chmod +x "$prefix/bin/$name"
done`

  function addNode(bin: string, version: string): void {
    for (const name of ['node', 'npm', 'npx']) writeProgram(`${bin}/${name}`, `#!/bin/sh\necho v${version}`)
  }

  /** Runs `command` after `use_node`, with only the folders `first` and `second` on the PATH. */
  function afterUse(version: string, command = 'node') {
    const env = { HOME: folder, PATH: `${folder}/first:${folder}/second` }
    const script = `source "${root}/.ci/node.sh"; use_node ${version} && ${command}`
    const { status, stdout, stderr } = spawnSync('/bin/bash', ['-uc', script], { env, encoding: 'utf8' })
    const installs = readFileSync(join(folder, 'installs'), 'utf8').split('\n').filter(Boolean)
    return { status, stdout: stdout.trim(), stderr, installs }
  }

  beforeEach(() => {
    writeFileSync(join(folder, 'installs'), '')
    writeProgram('first/micromamba', MICROMAMBA)
    for (const name of ['chmod', 'ln', 'mkdir']) symlinkSync(`/bin/${name}`, join(folder, 'first', name))
  })

  it.each([
    ['the whole version', '24.16.0'],
    ['the major version', '24'],
  ])('keeps the present Node if it has %s', (_, version) => {
    addNode('first', '24.16.0')
    expect(afterUse(version, 'type -P node')).toMatchObject({ stdout: `${folder}/first/node`, installs: [] })
  })

  it('takes a Node from further back on the PATH', () => {
    addNode('first', '24.16.0')
    addNode('second', '20.20.2')
    expect(afterUse('20')).toMatchObject({ stdout: 'v20.20.2', installs: [] })
  })

  it.each(['20.20.2', '24.16.1', '24.16.01'])(
    'installs from conda-forge alone if the machine has Node %s',
    (present) => {
      addNode('first', present)
      const installs = [expect.stringMatching(/--override-channels -c conda-forge nodejs=24\.16\.0$/)]
      expect(afterUse('24.16.0')).toMatchObject({ stdout: 'v24.16.0', installs })
    },
  )

  it('installs a version only once', () => {
    afterUse('24.16.0')
    expect(afterUse('24.16.0')).toMatchObject({ stdout: 'v24.16.0', installs: [expect.any(String)] })
  })

  it.each([
    ['npm', 'v24.16.0'],
    ['npx', 'v24.16.0'],
    ['openssl', 'system'],
  ])('makes %s print %s', (program, stdout) => {
    addNode('first', '20.20.2')
    writeProgram('first/openssl', '#!/bin/sh\necho system')
    expect(afterUse('24.16.0', program)).toMatchObject({ stdout })
  })

  it('fails if the installation fails, instead of going on with another version', () => {
    addNode('first', '20.20.2')
    writeProgram('first/micromamba', '#!/bin/sh\nexit 1')
    expect(afterUse('24.16.0')).toMatchObject({ status: 1, stdout: '' })
  })

  it('says what to do if micromamba is missing too', () => {
    rmSync(join(folder, 'first/micromamba'))
    const stderr = expect.stringMatching(/Node 24\.16\.0 is not on the PATH.*install micromamba/)
    expect(afterUse('24.16.0')).toMatchObject({ status: 1, stderr })
  })
})

describe('the check of npm start', () => {
  function checkWithNpm(script: string) {
    writeProgram('bin/npm', `#!/bin/sh\n${script}`)
    const env = { PATH: `${folder}/bin:${process.env.PATH}` }
    return spawnSync(process.execPath, [join(root, 'tools/check-start.mjs')], { cwd: root, env, encoding: 'utf8' })
  }

  it('passes with a real cluster', () => {
    const dev = `exec "${process.execPath}" dist/holdfast/main.js dev --port 0 --data-dir "${folder}/data"`
    expect(checkWithNpm(dev)).toMatchObject({ status: 0, stdout: expect.stringContaining('and has stopped') })
  })

  it('fails if the command ends before its cluster is ready, even with exit code 0', () => {
    const stderr = expect.stringContaining('ended with 0 before its cluster was ready')
    expect(checkWithNpm('exit 0')).toMatchObject({ status: 1, stderr })
  })
})

describe('the pinned version', () => {
  it.each(['deploy/Dockerfile', 'deploy/helm/own-hosts/Dockerfile'])('has the major version of %s', (path) => {
    const major = read('.node-version').trim()
    expect(read(path)).toContain(`library/node:${major}-`)
  })

  it('is used by every job on GitHub', () => {
    type Job = { steps?: { uses?: string; with?: Record<string, unknown> }[] }
    const isUnpinned = ({ steps = [] }: Job) =>
      steps.some((step) => step.uses?.includes('setup-node') && step.with?.['node-version-file'] !== '.node-version')
    const unpinned = readdirSync(join(root, '.github/workflows')).flatMap((file) => {
      const jobs = Object.entries<Job>(parse(read(`.github/workflows/${file}`)).jobs)
      return jobs.filter(([, job]) => isUnpinned(job)).map(([name]) => `${file} ${name}`)
    })
    expect(unpinned).toEqual([])
  })
})
