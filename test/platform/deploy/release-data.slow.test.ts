import { expect, it } from 'vitest'
import { task } from '../../../src/app/index.js'
import { deployKeys } from '../../../src/common/base/app-keys.js'
import { deploy } from '../../../src/platform/deploy/operations.js'
import { openChunks } from '../../../src/platform/deploy/release-data.js'
import { deleteRelease } from '../../../src/platform/deploy/releases.js'
import type { Bundle, DeployContext } from '../../../src/platform/deploy/types.js'
import { chunksNamed, storedChunks } from '../../sim/serverless/chunks.js'
import { intercept } from '../../sim/serverless/machine.js'
import { SETTINGS } from '../../sim/serverless/model.js'
import { APP, type Platform, withRunner } from '../../sim/serverless/platform.js'

const working = () => [task('work', () => {})]

/** A bundle with one more chunk than the simulation gives it. */
function bundleWith(platform: Platform, name: string, load = working): Bundle {
  const bundle = platform.bundle({ settings: SETTINGS, load })
  return { ...bundle, chunks: new Map([...bundle.chunks!, ...chunksNamed([name])]) }
}

async function copiesOf(context: DeployContext, name: string): Promise<number> {
  return (await storedChunks(context)).filter((each) => each === name).length
}

async function readChunk(context: DeployContext, release: number, name: string): Promise<string> {
  const readChunks = await openChunks(context, release)
  return Buffer.concat(await readChunks([name])).toString()
}

/** Runs `action` until its call number `at` of the store, runs `other` there, and goes on. Returns whether it got that far. */
async function interleave(
  context: DeployContext,
  at: number,
  action: (context: DeployContext) => Promise<unknown>,
  other: () => Promise<unknown>,
): Promise<boolean> {
  let calls = 0
  let pause: Promise<unknown> | undefined
  const db = intercept(context.db, (method) => {
    if (method === 'scan') return false
    if (calls++ === at) pause = other()
    return pause ?? false
  })
  await action({ ...context, db })
  return pause !== undefined
}

it('a chunk that an earlier release has is neither read nor stored again', () =>
  withRunner(async (platform) => {
    const context = platform.context()
    await deploy(context, bundleWith(platform, 'logo'))
    await deploy(context, bundleWith(platform, 'other'))
    const bundle = bundleWith(platform, 'logo')
    const chunks = new Map(bundle.chunks).set('logo', { bytes: 4, read: () => Promise.reject(new Error('was read')) })
    await deploy(context, { ...bundle, chunks })
    expect([await copiesOf(context, 'logo'), await readChunk(context, 3, 'logo')]).toEqual([1, 'logo'])
  }))

it('a chunk outlives the release that uploaded it, and goes with the last one that uses it', () =>
  withRunner(async (platform) => {
    const context = platform.context()
    for (const name of ['logo', 'logo', 'other']) await deploy(context, bundleWith(platform, name))
    await deleteRelease(context, 1)
    expect(await readChunk(context, 2, 'logo')).toBe('logo')
    await deleteRelease(context, 2)
    expect(await storedChunks(context)).toEqual(['chunk 2', 'chunk 3', 'other', 'shared'])
  }))

it('a refused deploy leaves no chunk', () =>
  withRunner(async (platform) => {
    const broken = bundleWith(platform, 'logo', () => JSON.parse('{'))
    await expect(deploy(platform.context(), broken)).rejects.toThrow('failed to load')
    expect(await storedChunks(platform.context())).toEqual([])
  }))

it.each(['deploy', 'deletion'])(
  'a deploy keeps the chunks of a release that is deleted at any step of the %s',
  (paused) =>
    withRunner(async (platform) => {
      const context = platform.context()
      for (let at = 0, isInterleaved = true; isInterleaved && at < 16; at++) {
        const name = `logo ${at}`
        const { release: old } = await deploy(context, bundleWith(platform, name))
        await deploy(context, bundleWith(platform, 'other'))
        const redeploy = (via = context) => deploy(via, bundleWith(platform, name))
        const remove = (via = context) => deleteRelease(via, old)
        const [action, other] = paused === 'deploy' ? [redeploy, remove] : [remove, redeploy]
        isInterleaved = await interleave(context, at, action, other)
        if (isInterleaved) expect(await readChunk(context, old + 2, name)).toBe(name)
      }
    }),
)

it('a lost chunk is reported as such, and a deploy that uploads everything replaces it for good', () =>
  withRunner(async (platform) => {
    const context = platform.context()
    await deploy(context, bundleWith(platform, 'logo'))
    await context.db.delete(deployKeys.chunk(APP, 1, 'logo'))
    await expect(readChunk(context, 1, 'logo')).rejects.toMatchObject({ code: 'DATA_LOSS' })
    await deploy(context, bundleWith(platform, 'logo'), { uploadsAll: true })
    await deploy(context, bundleWith(platform, 'logo'))
    expect(await readChunk(context, 3, 'logo')).toBe('logo')
  }))

it('an addon that one runner cannot load is refused before anything is stored', () =>
  withRunner(
    async (platform) => {
      await platform.addMachine({ platform: { os: 'linux', cpu: 'arm64' } })
      const native = [{ name: 'sharp', builds: [{ os: 'linux', cpu: 'x64' }] }]
      const deploying = deploy(platform.context(), { ...bundleWith(platform, 'addon'), native })
      await expect(deploying).rejects.toThrow('a runner is linux-arm64, but sharp is built for linux-x64')
      expect(await platform.db.get(deployKeys.spec(APP))).toBeUndefined()
    },
    { platform: { os: 'linux', cpu: 'x64' } },
  ))
