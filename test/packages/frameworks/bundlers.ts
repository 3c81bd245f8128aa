import { afterAll, beforeAll, expect, it } from 'vitest'
import { createApp, fn, type RunningApp } from '../../../src/app/index.js'
import { type LocalCluster, startLocalCluster } from '../../../src/testing/index.js'
import { Project } from '../projects.js'
import { TARBALLS } from './tarballs.js'

const CALLER = `
import { connect } from 'holdfast'
import { createApp } from 'holdfast/app'
import { connect as connectPage } from 'holdfast/browser'
import { useView } from 'holdfast/react'
import { createElement } from 'react'
import { renderToString } from 'react-dom/server'

const Page = () => useView(connectPage('/').entity('a', 'b'), 'c').value ?? 'Loading'
connect({ timeout: '1m' })
  .then((db) => createApp(db, { name: 'site' }))
  .then((app) => app.invoke('double', 21))
  .then((result) => process.stdout.write(renderToString(createElement(Page)) + ' ' + result, () => process.exit()))
`

const ESBUILD = 'esbuild caller.mjs --bundle --minify --platform=node'

/** Bundles a caller in a project without the SDK's optional peers, and runs it in a folder without any packages. */
export function bundlersSuite(): void {
  let project: Project
  let output: Project
  let cluster: LocalCluster
  let host: RunningApp

  beforeAll(async () => {
    project = new Project()
    output = new Project()
    project.write('caller.mjs', CALLER)
    const packages = 'react@19 react-dom@19 esbuild@0.28 rolldown@1 webpack@5 webpack-cli@6'
    await project.run(`npm init -y; npm install ${TARBALLS.sdk} ${packages}`)
    cluster = await startLocalCluster({ nodes: 1 })
    const double = fn('double', { shards: 1 }, (_, n: number) => 2 * n)
    host = await createApp(cluster.db, { name: 'site', workflows: [double], watchdogTimeout: 0 })
  })

  afterAll(async () => {
    project.remove()
    output.remove()
    await host.close()
    await cluster.stop()
  })

  it.each([
    ['esbuild, as CommonJS,', `${ESBUILD} --outfile=$OUT/esbuild.cjs`, 'esbuild.cjs'],
    ['esbuild, as an ES module,', `${ESBUILD} --format=esm --outfile=$OUT/esbuild.mjs`, 'esbuild.mjs'],
    ['Rolldown', 'rolldown caller.mjs --platform node --format cjs --dir $OUT', 'caller.js'],
    [
      'webpack',
      'webpack ./caller.mjs --target node --mode production --no-optimization-minimize -o $OUT >&2',
      'main.js',
    ],
  ])('%s builds a program that calls an app and renders a component', async (_, command, file) => {
    await project.run(command, { OUT: output.path })
    expect(await output.run(`node ${file}`, { HOLDFAST_ENDPOINTS: cluster.endpoints.join() })).toBe('Loading 42')
  })
}
