import { existsSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { expect, it, onTestFinished } from 'vitest'
import { ProjectFolder } from '../support/project-folder.js'
import { root } from './project.js'

const { adoptInstall } = await import(pathToFileURL(join(root, 'tools/lib/install.mjs')).href)

it('forgets a complete install once `npm install --omit=dev` has removed the compiler', () => {
  const checkout = new ProjectFolder()
  onTestFinished(() => checkout.remove())
  const isStamped = () => existsSync(join(checkout.path, 'node_modules/.holdfast-installed'))
  checkout.write('package-lock.json', '{}')
  checkout.write('node_modules/typescript-native/package.json', '{}')
  expect([adoptInstall(checkout.path), isStamped()]).toEqual([true, true])
  rmSync(join(checkout.path, 'node_modules/typescript-native'), { recursive: true })
  expect([adoptInstall(checkout.path), isStamped()]).toEqual([false, false])
})
