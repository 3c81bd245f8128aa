import { execFile } from 'node:child_process'
import { cp, mkdir, readdir, symlink, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { afterEach, expect, it } from 'vitest'
import { withRepository } from '../../../src/server/backup/stores/open.js'
import { restoreNode } from '../../../src/server/offline/restore.js'
import { encodeChecksummedJson } from '../../../src/store/storage/checksummed-json.js'
import { ServerFixture } from '../support.js'

const root = fileURLToPath(new URL('../../../../', import.meta.url))
const fixture = new ServerFixture()
afterEach(() => fixture.clear())

it('backups of an earlier format are rejected and left untouched', async () => {
  const folder = await fixture.folder()
  const location = join(folder, 'backups')
  const id = `${'1'.repeat(16)}-full-0-${'c'.repeat(32)}-00000000`
  const manifest = `manifests/${id}.json`
  await mkdir(join(location, 'manifests'), { recursive: true })
  await writeFile(join(location, manifest), encodeChecksummedJson({ format: 3, id }))
  const message = expect.stringContaining(
    `${location} has backups of format 3, but this version of Holdfast reads only format 4`,
  )
  const error = { code: 'FAILED_PRECONDITION', message }

  await expect(
    restoreNode({ location, dataDir: join(folder, 'restored'), peers: ['127.0.0.1:1'] }),
  ).rejects.toMatchObject(error)
  await expect(withRepository(location, {}, (repository) => repository.verify())).rejects.toMatchObject(error)
  expect((await readdir(location, { recursive: true })).sort()).toEqual(['manifests', manifest])
})

it('without the AWS SDK, an S3 location fails with the command that installs it', async () => {
  const installed = await fixture.folder()
  for (const path of ['package.json', 'dist/holdfast'])
    await cp(join(root, path), join(installed, path), { recursive: true })
  await mkdir(join(installed, 'node_modules'))
  for (const name of await readdir(join(root, 'node_modules'))) {
    if (name !== '@aws-sdk') await symlink(join(root, 'node_modules', name), join(installed, 'node_modules', name))
  }
  const list = promisify(execFile)(process.execPath, [
    join(installed, 'dist/holdfast/main.js'),
    'backup',
    'list',
    's3://backups',
  ])
  await expect(list).rejects.toMatchObject({ stderr: expect.stringContaining('Run `npm install @aws-sdk/client-s3`') })
})
