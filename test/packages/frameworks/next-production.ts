import { join } from 'node:path'
import { expect } from 'vitest'
import { startNginx } from '../../app/http/nginx.js'
import { guide, replaceIn } from '../../deploy/lifecycle/guides.js'
import type { ProductionFixture } from '../../deploy/production.js'
import { freeAddress } from '../../server/support.js'
import type { Project } from '../projects.js'
import type { Site } from './site.js'

/** Follows the guide's steps on a cluster with TLS and the users of the Compose file. */
export async function deploySite(fixture: ProductionFixture, project: Project, site: Site): Promise<void> {
  const steps = guide('frameworks', 'Deploying')
  await fixture.up(['auction'])
  const backend = (await fixture.startRunner()).urls.get('auction')!
  const proxy = await freeAddress()
  const next = await freeAddress()
  site.origin = `http://${proxy}`

  const commands = steps.block('holdfast deploy', {
    'https://auction.example.com': site.origin,
    '--app auction': '--app auction --min-healthy-time 0',
  })
  const inProject = (script: string) => fixture.shell(`cd ${join(project.path, 'my-app')}\n${script}`)
  // The template has no secret of its own that would work here.
  await expect(inProject(commands.replace(/^openssl .*$/m, ''))).rejects.toThrow('BETTER_AUTH_SECRET is not set')
  await inProject(commands)
  await project.run(`cd my-app; npx ${steps.block('cert create', { ' certs': ` ${fixture.certs()}` })}`)

  const [, locations] = /```nginx\n(.*?)```/s.exec(steps.text)!
  const server = replaceIn(locations!, { '127.0.0.1:3000': next, 'https://127.0.0.1:7800': backend })
  fixture.onCleanup(await startNginx(`listen ${proxy}; ${server}`))
  const start = steps.block('next start', {
    'https://127.0.0.1:7800': backend,
    '10.0.0.1:7400': fixture.endpoints.join(),
    'certs/user-web': fixture.certs('user-web'),
  })
  await site.launch(project, start, /Ready in/, { PORT: next.split(':')[1] })
}
