import { expect, it, onTestFinished } from 'vitest'
import { Project, readPage } from '../projects.js'
import { TARBALLS } from './tarballs.js'

const SPEC = `
import { connect } from 'holdfast'
import { createApp, RejectedError, workflow } from 'holdfast/app'
import { simulate, startLocalCluster, testEntity } from 'holdfast-server/testing'
import { Counter } from './counter'

const add = workflow('add', async (ctx, by: number) => ({ count: await ctx.call(Counter, 'a').add(by) }))
const site = { name: 'site', entities: [Counter], workflows: [add] }

it('tests an entity', () => {
  expect(() => testEntity(Counter).call.add(-1)).toThrow(RejectedError)
})

it('simulates a cluster', async () => {
  const cluster = simulate({ seed: 1 })
  await cluster.run(async () => {
    await cluster.host(site)
    const app = await cluster.app({ name: 'site' })
    expect(await app.invoke(add, 2)).toStrictEqual({ count: 2 })
  })
  await cluster.verify()
})

it('hosts an app on a real cluster', async () => {
  const cluster = await startLocalCluster({ nodes: 1 })
  const db = await connect({ endpoints: cluster.endpoints })
  const app = await createApp(db, site)
  expect(await app.invoke(add, 2)).toStrictEqual({ count: 2 })
  await app.close()
  await db.close()
  await cluster.stop()
})
`

/** Follows the testing guide in a project that has the test setup of NestJS. */
export function jestSuite(): void {
  it('runs all three test tools with the documented configuration', async () => {
    const project = new Project()
    onTestFinished(() => project.remove())
    const [, install, config] = /## Using Jest.*?`(npm install .*?)`.*?```json\n(.*?)```/s.exec(
      readPage('guides/testing.md'),
    )!
    const compilerOptions = { module: 'nodenext', target: 'es2023', isolatedModules: true }
    project.write('tsconfig.json', JSON.stringify({ compilerOptions }))
    project.write('jest.config.json', config!)
    project.write('counter.spec.ts', SPEC)
    project.copy('docs/snippets/entities/counter.ts', 'counter.ts')
    await project.run(`npm init -y; ${install} ${TARBALLS.sdk} ${TARBALLS.server} jest@30 ts-jest@29 typescript@5`)
    expect(await project.run('jest --json --forceExit --testTimeout 60000')).toContain('"numPassedTests":3,')
  })
}
