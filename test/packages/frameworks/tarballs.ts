import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { packageVersion } from '../../../src/common/process/package.js'
import { root } from '../../conventions/project.js'
import { projects } from '../projects.js'

const folder = projects.sdkOnly.path

export const TARBALLS = {
  sdk: join(folder, `holdfast-${packageVersion()}.tgz`),
  server: join(folder, `holdfast-server-${packageVersion()}.tgz`),
}

export async function packTarballs(): Promise<void> {
  const { pack } = await import(pathToFileURL(join(root, 'tools/lib/pack.mjs')).href)
  await pack(root, folder)
}
