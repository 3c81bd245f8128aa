import { isIP } from 'node:net'
import { Command, InvalidArgumentError } from 'commander'
import { expectAccessName } from '../../src/common/access/policy.js'
import type { CertificateRequest } from '../../src/common/security/ca.js'
import { commaList, integer, jsonOption } from '../input/arguments.js'
import type { Context } from '../context.js'
import { table } from '../output/tables.js'
import { writeJson } from '../output/terminal.js'

interface CertFlags extends Partial<Record<CertificateRequest['kind'], CertificateRequest[]>> {
  readonly days: number
  readonly cluster?: string
  readonly renew?: true
  readonly json?: true
}

export function certCommand({ terminal }: Context): Command {
  return new Command('cert')
    .description('make an authority, and certificates for the nodes, hosts and users of a cluster')
    .argument('<folder>', 'where they are kept; an authority that is there is used')
    .option(
      '--node <name=address,…>',
      'a node, with the names and IP addresses under which it is dialled',
      applicants('node'),
    )
    .option(
      '--host <name=address,…>',
      'the same for a host of an app, or a console; the name is its user',
      applicants('host'),
    )
    .option('--user <name>', 'a user', applicants('user'))
    .option('--renew', 'issue all certificates in the folder again')
    .option('--days <n>', 'for how long they are valid', integer({ min: 1, max: 3_650 }), 365)
    .option('--cluster <name>', 'the name in all certificates of a new authority (default: holdfast)')
    .addOption(jsonOption())
    .addHelpText(
      'after',
      `
Each option can be repeated. Copy each subfolder to whom it is for, who names it with --certs:

  node-NAME, host-NAME, user-NAME
  user-root   may do everything; other users get their rights by "holdfast user put"
  client      only ca.crt, for users with a secret
  authority   can issue more: keep it away from the cluster

Nodes, hosts and clients take up replaced files without a restart.

Examples:
  holdfast cert certs --node a=10.0.0.1 --node b=10.0.0.2 --node c=10.0.0.3,db.example.org
  holdfast cert certs --user ann --host 'shop=*.shop.example.org'
  holdfast cert certs --renew`,
    )
    .action(async (folder: string, { node = [], host = [], user = [], json, ...order }: CertFlags) => {
      if (order.cluster !== undefined) expectAccessName('the cluster', order.cluster)
      const { issueCertificates } = await import('../admin/cert-folder.js')
      const all = await issueCertificates(folder, { ...order, applicants: [...node, ...host, ...user] })
      if (json) return writeJson(terminal, all)
      const rows = all.map((each) => [
        each.folder,
        each.hosts.join(',') || '-',
        each.until.toISOString().slice(0, 10),
        each.isNew ? 'now' : 'before',
      ])
      await terminal.write(table(['FOLDER', 'ADDRESSES', 'VALID UNTIL', 'ISSUED'], rows))
    })
}

function applicants(kind: CertificateRequest['kind']) {
  return (text: string, previous: readonly CertificateRequest[] = []): CertificateRequest[] => {
    const [name = '', list] = kind === 'user' ? [text] : text.split(/=(.*)/s)
    expectAccessName(`the name of a ${kind}`, name)
    const hosts = list === undefined ? [] : commaList(list)
    const isHost = (host: string) => isIP(host) !== 0 || /^(\*\.(?=.*\.))?([\w-]+\.)*(?!\d+$)[\w-]+$/.test(host)
    if (previous.some((each) => each.name === name)) throw new InvalidArgumentError('Expected each name once.')
    if (kind === 'user' || (hosts.length > 0 && hosts.every(isHost))) return [...previous, { kind, name, hosts }]
    throw new InvalidArgumentError(
      'Expected a name and addresses without ports, as in a=10.0.0.1,a.example.org,*.example.org.',
    )
  }
}
