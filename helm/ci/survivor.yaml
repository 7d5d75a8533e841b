# A new cluster from the disk of one manager of eleven.
managers: {replicas: 0}
backup: {survivor: vedette-manager-10}
