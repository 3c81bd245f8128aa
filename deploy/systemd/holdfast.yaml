# The settings of a node. install.sh copies this file to /etc/holdfast, with the addresses of your machines.
data-dir: /var/lib/holdfast
certs: /etc/holdfast/certs
listen: 10.0.0.1:7400
peer-listen: 10.0.0.1:7500
http: 10.0.0.1:7600
join: [10.0.0.1:7500, 10.0.0.2:7500, 10.0.0.3:7500]
