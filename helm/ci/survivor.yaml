# A new cluster from the disk of one manager of five.
managers: {replicas: 0}
backup: {survivor: vedette-manager-4}
