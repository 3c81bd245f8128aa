import { expect, it } from 'vitest'
import { readHome, registerApp } from '../../../../src/app/runtime/routing/home.js'
import { deployKeys, type HomeRow } from '../../../../src/common/base/app-keys.js'
import { pauseApp, resumeApp } from '../../../../src/platform/deploy/pause.js'
import { updateSpec } from '../../../../src/platform/deploy/spec.js'
import type { DeployContext } from '../../../../src/platform/deploy/types.js'
import { APP } from '../../../sim/serverless/platform.js'
import { Site } from './site.js'

type Operation = (context: DeployContext) => Promise<unknown>

async function changeHome({ db }: DeployContext, change: Partial<HomeRow>): Promise<void> {
  const { home } = await readHome(db, APP)
  await db.put(deployKeys.home(APP), { ...home, ...change }, { codec: 'msgpack' })
}

const recover: Operation = (context) => changeHome(context, { pausedBy: 'recovery' })

async function copyDeployment(context: DeployContext): Promise<void> {
  await updateSpec(context, () => ({}))
  await changeHome(context, { cluster: 'production' })
}

/** Returns a context whose first write waits until `rival` has run. */
function overtakenBy(rival: Operation, context: DeployContext): DeployContext {
  let overtaken: Promise<unknown> | undefined
  const { db } = context
  const isWrite = (name: string | symbol) => name === 'put' || name === 'batch'
  const delayed = new Proxy(db, {
    get(_, name) {
      const member = Reflect.get(db, name)
      if (!isWrite(name)) return typeof member === 'function' ? member.bind(db) : member
      return async (...args: unknown[]) => {
        overtaken ??= rival(context)
        await overtaken
        return member.apply(db, args)
      }
    },
  })
  return { ...context, db: delayed }
}

function withApp(body: Operation): Promise<void> {
  const site = new Site({ seed: 1, nodes: 1 })
  return site.run(async () => {
    await registerApp(site.db, APP)
    await body(site.context())
  })
}

it.each<[string, Operation, Operation, string]>([
  ['a pause of a running app', async () => {}, pauseApp, 'operator'],
  ['a recovery', pauseApp, recover, 'recovery'],
  ['a recovery of a deployed copy', copyDeployment, recover, 'copy'],
])('a resume fails if %s overtakes it', (_, prepare, rival, reason) =>
  withApp(async (context) => {
    await prepare(context)
    await expect(resumeApp(overtakenBy(rival, context))).rejects.toMatchObject({ code: 'CONDITION_FAILED' })
    expect((await readHome(context.db, APP)).pause).toMatchObject({ reason })
  }),
)

it('a pause keeps the reason of a recovery that overtakes it', () =>
  withApp(async (context) => {
    await pauseApp(overtakenBy(recover, context))
    expect((await readHome(context.db, APP)).pause).toEqual({ reason: 'recovery' })
  }))
