import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { Project, readPage } from '../projects.js'
import { Site } from './site.js'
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

/** A function that uses the project's own services, through Nest's dependency injection. */
const BACKEND = `
import { NestFactory } from '@nestjs/core'
import { fn } from 'holdfast/app'
import { AppController } from './app.controller'
import { AppModule } from './app.module'
export { Counter } from './counter'
export const greet = fn('greet', async () => (await NestFactory.createApplicationContext(AppModule)).get(AppController).getHello())`

const MAIN = `
import { Controller, Get, Inject, Module } from '@nestjs/common'
import { NestFactory } from '@nestjs/core'
import { connect } from 'holdfast'
import { type App, createApp } from 'holdfast/app'
import { Counter, greet } from './backend'

@Controller()
class Home {
  constructor(@Inject('APP') private readonly app: App) {}
  @Get() async get() {
    return [await this.app.invoke(greet, undefined), await this.app.entity(Counter, 'a').add(2)]
  }
}
const useFactory = async () => createApp(await connect(), { name: process.env.HOLDFAST_APP! })
@Module({ controllers: [Home], providers: [{ provide: 'APP', useFactory }] })
class Main {}
NestFactory.create(Main).then((server) => server.listen(process.env.PORT!, '127.0.0.1', () => console.log('Listening')))`

/** Follows the guides in a project from the generator of NestJS, which is CommonJS, and tests with Jest. */
export function nestSuite(): void {
  let project: Project

  beforeAll(async () => {
    project = new Project()
    const [, install, config] = /## Using Jest.*?`(npm install .*?)`.*?```json\n(.*?)```/s.exec(
      readPage('guides/testing.md'),
    )!
    await project.run(`npx --yes @nestjs/cli@11 new my-app --package-manager npm --strict --skip-install </dev/null
      cd my-app; ${install} ${TARBALLS.sdk} ${TARBALLS.server} zod`)
    const json = JSON.parse(readFileSync(join(project.path, 'my-app/package.json'), 'utf8'))
    project.write('my-app/package.json', JSON.stringify({ ...json, jest: { ...json.jest, ...JSON.parse(config!) } }))
    project.copy('docs/snippets/entities/counter.ts', 'my-app/src/counter.ts')
    project.write('my-app/src/counter.spec.ts', SPEC)
    project.write('my-app/src/backend.ts', BACKEND)
    project.write('my-app/src/main.ts', MAIN)
  })
  afterAll(() => project.remove())

  it('runs its own test and all three test tools in Jest', async () => {
    const report = await project.run('cd my-app; npm test -- --json --runInBand --forceExit --testTimeout 60000')
    expect(report).toContain('"numPassedTests":4,')
  })

  it('calls a backend that shares its services', async () => {
    const site = new Site()
    onTestFinished(() => site.stop())
    await site.start(project, "npx holdfast dev src/backend.ts --run 'nest start'", /Listening/)
    expect(await (await fetch(site.origin)).json(), site.output).toEqual(['Hello World!', 2])
  })
}
