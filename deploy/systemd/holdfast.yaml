# Install in /etc/holdfast, with your own host names. `advertise` and `peer-advertise` differ on each machine.
data-dir: /var/lib/holdfast
certs: /etc/holdfast/certs
listen: 0.0.0.0:7400
peer-listen: 0.0.0.0:7500
http: 0.0.0.0:7600
advertise: db-0.example.org:7400
peer-advertise: db-0.example.org:7500
join: [db-0.example.org:7500, db-1.example.org:7500, db-2.example.org:7500]
