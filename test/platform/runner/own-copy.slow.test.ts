import { cpSync, mkdtempSync, rmSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { expect, it, onTestFinished } from 'vitest'
import * as runnersCopy from '../../../src/app/index.js'
import { ownCopyWarnings } from '../../../src/platform/runner/node/child/release.js'

function definitionsFrom({ consumer, entity, fn }: typeof runnersCopy): object[] {
  const Cart = entity('cart', { initialState: () => ({}), events: {} }, { commands: {} })
  return [Cart, fn('greet', () => 'hello'), consumer('audit', { source: Cart }, () => {})]
}

it("a release that uses the runner's copy of the SDK gets no warning", () => {
  expect(ownCopyWarnings(definitionsFrom(runnersCopy))).toEqual([])
})

it('a release with its own copy is warned that an upgrade will break it', async () => {
  const dist = fileURLToPath(new URL('../../../', import.meta.url))
  const folder = mkdtempSync(`${dist}own-copy-`)
  onTestFinished(() => rmSync(folder, { recursive: true }))
  cpSync(`${dist}src`, folder, { recursive: true, filter: (path) => !/\.(map|ts)$/.test(path) })
  const ownCopy = await import(`${folder}/app/index.js`)
  expect(ownCopyWarnings(definitionsFrom(ownCopy))).toEqual([expect.stringContaining('has defined cart, greet, audit')])
})
