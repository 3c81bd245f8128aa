import { join } from 'node:path'
import type { Workflow } from '../../../src/app/index.js'
import type { Build } from '../../cluster/builds.js'
import { type Checkout, checkOut } from '../../cluster/projects.js'

/** `shop` is deployed to runners, and `site` has self-managed hosts. Both run the same code. */
export const APPS = ['shop', 'site'] as const
export type AppName = (typeof APPS)[number]

export type Project = Checkout<{ readonly order: Workflow<string, string[]> }>

/** Installs `build` in a copy of the project that `oldBuild` has. No line of that project changes for the new version. */
export function installProject(
  build: Build,
  { oldBuild, folder }: { oldBuild: Build; folder: string },
): Promise<Project> {
  const source = join(oldBuild.root, 'jepsen-like-tests/runs/rolling-upgrade/project')
  return checkOut({ source, build, folder, entry: 'definitions.js' })
}
